# One image for all programs: docker run hvlab coordinator|agent|san ...
# run.yaml runs the hvlab command in it.
#
# `docker compose up` builds it. To build it alone:
#
#   docker build --tag hvlab --file compose/Dockerfile .
#
# BASE needs bash, and Python 3.11 or newer with venv. POWERSHELL=no leaves PowerShell out, and
# LINUX=no QEMU, ssh and the guest's image. So does a failed download, with a warning.
#
# To build without a network, pass PIP_NO_INDEX=1, and fill a folder `packages` beside
# requirements-runtime.lock with its wheels and with folders `powershell` and `linux-image`. For
# Linux guests, BASE then needs QEMU, ssh and e2fsprogs, and for VHDX files qemu-img.
#
# The build's downloads, except apt's, also trust the certificate authorities in `packages/ca.pem`.
ARG BASE=python:3.13-slim

FROM ${BASE} AS dependencies
ARG PIP_NO_INDEX
ARG PIP_INDEX_URL
ENV PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PIP_ROOT_USER_ACTION=ignore
# The folder is optional, so it is named by a glob, which may match nothing.
COPY requirements-runtime.lock package[s] /packages/
# These variables replace the system's certificates, so the bundle includes those.
RUN touch /packages/trust.sh \
    && if [ -f /packages/ca.pem ]; then \
        system=$(python3 -c 'import ssl; print(ssl.get_default_verify_paths().cafile or "/dev/null")') \
        && cat "$system" /packages/ca.pem >/packages/bundle.pem \
        && echo 'export SSL_CERT_FILE=/packages/bundle.pem PIP_CERT=/packages/bundle.pem' >/packages/trust.sh; fi
RUN . /packages/trust.sh && python3 -m venv /opt/hvlab \
    && /opt/hvlab/bin/pip install --quiet --no-deps --require-hashes --find-links /packages \
        --requirement /packages/requirements-runtime.lock

# The next stages copy only what their programs import, so that other changes of the source download
# and compile nothing.
FROM dependencies AS powershell
ARG POWERSHELL=yes
ARG HVLAB_CONDA_MIRROR
WORKDIR /source
COPY protocol/client/errors.py protocol/client/
COPY protocol/advice.py protocol/errors.py protocol/remedies.py protocol/
COPY protocol/io/os_errors.py protocol/io/user_cache.py protocol/io/
COPY lab/deploy/pwsh/cache.py lab/deploy/pwsh/download.py lab/deploy/pwsh/install.py lab/deploy/pwsh/
RUN . /packages/trust.sh && if [ "$POWERSHELL" = no ]; then mkdir /opt/powershell; \
    elif [ -d /packages/powershell ]; then mv /packages/powershell /opt/powershell; \
    elif ! /opt/hvlab/bin/python -m lab.deploy.pwsh.install /opt/powershell; then \
        echo "warning: building without PowerShell" >&2; \
        rm -rf /opt/powershell; mkdir /opt/powershell; fi \
    && chmod -R a+rX /opt/powershell

# Otherwise every new container would compile PowerShell's modules. Any user may write to the cache,
# because a container can run under the user's own id, and other strict labs compile more.
FROM powershell AS modules
ENV PATH=$PATH:/opt/powershell/bin XDG_CACHE_HOME=/cache/hvlab
COPY windows/pwsh/io/build.py windows/pwsh/io/
COPY windows/pwsh/base windows/pwsh/base
COPY windows/pwsh/bin windows/pwsh/bin
COPY windows/pwsh/catalogue windows/pwsh/catalogue
COPY windows/pwsh/modules windows/pwsh/modules
RUN mkdir --parents "$XDG_CACHE_HOME/hvlab" \
    && if command -v pwsh; then /opt/hvlab/bin/python -m windows.pwsh.io.build; fi \
    && chmod -R a+rwX "$XDG_CACHE_HOME"

FROM dependencies AS linux
ARG LINUX=yes
ARG HVLAB_DEBIAN_MIRROR
WORKDIR /source
COPY protocol/errors.py protocol/
COPY protocol/io/os_errors.py protocol/io/user_cache.py protocol/io/
COPY linux_image linux_image
RUN . /packages/trust.sh && if [ "$LINUX" = no ]; then mkdir /opt/linux-image; \
    elif [ -d /packages/linux-image ]; then mv /packages/linux-image /opt/linux-image; \
    elif ! /opt/hvlab/bin/python -m linux_image.io.cache /opt/linux-image; then \
        echo "warning: building without Linux guests" >&2; mkdir -p /opt/linux-image; fi \
    && chmod -R a+rX /opt/linux-image

# The packages and hvlab are separate layers, so that a change of the source replaces a small one.
FROM dependencies AS libraries
RUN /opt/hvlab/bin/pip uninstall --quiet --yes pip setuptools

FROM dependencies AS build
WORKDIR /source
COPY pyproject.toml setup.py README.md LICENSE ./
COPY agent agent
COPY cli cli
COPY console console
COPY coordinator coordinator
COPY hvlab hvlab
COPY lab lab
COPY linux_image linux_image
COPY protocol protocol
COPY san san
COPY windows windows
RUN /opt/hvlab/bin/pip install --quiet --no-index --no-deps --no-build-isolation \
    --no-warn-script-location --root /installed .

FROM ${BASE} AS programs
# Python's images come without compiled files, and the lab's user cannot write any.
RUN python3 -c 'import compileall, re, sysconfig; compileall.compile_dir( \
    sysconfig.get_path("stdlib"), rx=re.compile("/(site-packages|tests?|idlelib)/"), quiet=2)'
# New volumes inherit the owner and mode of these folders.
RUN useradd --uid 10001 --no-create-home --home-dir /var/lib/hvlab --shell /usr/sbin/nologin hvlab \
    && install --directory --owner hvlab --group hvlab --mode 0700 \
        /var/lib/hvlab /var/lib/hvlab/secret /var/lib/hvlab/vm-switch /var/lib/hvlab/witness \
        /var/lib/hvlab/lab-folder
COPY --from=linux /opt/linux-image /opt/linux-image
# Only a failed download is tolerated: a failed installation would leave broken packages.
RUN wanted=; \
    if ! command -v qemu-img; then wanted=qemu-utils; lacking="exports and imports of VHDX files"; fi; \
    if [ -f /opt/linux-image/image.json ] && ! command -v qemu-system-x86_64; then \
        wanted="$wanted qemu-system-x86 openssh-client"; lacking="Linux guests${lacking:+, and $lacking}"; fi; \
    if [ -f /opt/linux-image/image.json ] && ! command -v mke2fs; then \
        wanted="$wanted e2fsprogs"; lacking="${lacking:+$lacking, and }VMs from container images"; fi; \
    if [ -n "$wanted" ]; then \
        install="apt-get -qq install --no-install-recommends $wanted"; \
        if apt-get -qq update --error-on=any && $install --download-only; then \
            DEBIAN_FRONTEND=noninteractive $install >/dev/null || exit; \
        else echo "warning: building without $lacking" >&2; fi; \
        rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb; \
    fi
COPY --from=powershell /opt/powershell /opt/powershell
COPY --from=libraries /opt/hvlab /opt/hvlab
COPY --from=modules /cache /var/cache
COPY --from=build /installed/opt/hvlab /opt/hvlab
ENV PYTHONUNBUFFERED=1 PATH=/opt/hvlab/bin:$PATH:/opt/powershell/bin XDG_CACHE_HOME=/var/cache/hvlab \
    HVLAB_LINUX_IMAGE=/opt/linux-image \
    HVLAB_PWSH_REMEDY="the image lacks it because a download failed or HVLAB_POWERSHELL was no; on the host, put any certificate authority of your company into packages/ca.pem, and run docker compose build --no-cache" \
    HVLAB_QEMU_REMEDY="a download failed or HVLAB_LINUX was no; on the host, run docker compose build --no-cache, then docker compose up"

# Checks the lab's topology file. An edit changes the image, so that Compose restarts the lab.
FROM programs AS topology
ARG HVLAB_TOPOLOGY_FILE
ARG HVLAB_TOPOLOGY
COPY compose/*.yaml /compose/
RUN python -m lab.containers.edited_topology /compose

FROM programs
COPY --from=topology /opt/topology /opt/topology
USER hvlab
ENTRYPOINT ["/opt/hvlab/bin/python", "-m"]
CMD ["agent", "--help"]
