# One image for all programs: docker run hvlab coordinator|agent|san ...
#
# `docker compose up` builds it. To build it alone:
#
#   docker build --tag hvlab --file compose/Dockerfile .
#
# BASE needs bash, and Python 3.11 or newer with venv. POWERSHELL=no leaves PowerShell out. To build
# without a network, pass PIP_NO_INDEX=1, and fill a folder `packages` beside
# requirements-runtime.lock with its wheels and with a folder `powershell`.
ARG BASE=python:3.13-slim

FROM ${BASE} AS dependencies
ARG PIP_NO_INDEX
ARG PIP_INDEX_URL
ENV PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PIP_ROOT_USER_ACTION=ignore
# The folder is optional, so it is named by a glob, which may match nothing.
COPY requirements-runtime.lock package[s] /packages/
RUN python3 -m venv /opt/hvlab \
    && /opt/hvlab/bin/pip install --quiet --require-hashes --find-links /packages \
        --requirement /packages/requirements-runtime.lock

# Only what the installer imports is copied, so that most changes of the source download nothing.
FROM dependencies AS powershell
ARG POWERSHELL=yes
WORKDIR /source
COPY cli/errors.py cli/
COPY protocol/errors.py protocol/
COPY protocol/io/user_cache.py protocol/io/
COPY cli/pwsh/io/cache.py cli/pwsh/io/download.py cli/pwsh/io/install.py cli/pwsh/io/
RUN if [ "$POWERSHELL" = no ]; then mkdir /opt/powershell; \
    elif [ -d /packages/powershell ]; then mv /packages/powershell /opt/powershell; \
    else /opt/hvlab/bin/python -m cli.pwsh.io.install /opt/powershell; fi \
    && chmod -R a+rX /opt/powershell

FROM dependencies AS build
WORKDIR /source
COPY . .
RUN /opt/hvlab/bin/pip install --quiet --no-index --no-deps --no-build-isolation . \
    && /opt/hvlab/bin/pip uninstall --quiet --yes pip setuptools

FROM ${BASE}
# New volumes inherit the owner and mode of these folders.
RUN useradd --uid 10001 --no-create-home --home-dir /var/lib/hvlab --shell /usr/sbin/nologin hvlab \
    && install --directory --owner hvlab --group hvlab --mode 0700 \
        /var/lib/hvlab /var/lib/hvlab/secret /var/lib/hvlab/witness
COPY --from=powershell /opt/powershell /opt/powershell
COPY --from=build /opt/hvlab /opt/hvlab
USER hvlab
ENV PYTHONUNBUFFERED=1 PATH=/opt/hvlab/bin:$PATH:/opt/powershell/bin
ENTRYPOINT ["/opt/hvlab/bin/python", "-m"]
CMD ["agent", "--help"]
