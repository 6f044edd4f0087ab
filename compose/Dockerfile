# One image for all programs: docker run hvlab coordinator|agent|san ...
#
#   docker build --tag hvlab --file compose/Dockerfile .
#
# BASE needs Python 3.11 or newer with venv. To build without a package index, download the
# packages in requirements.lock to a `packages` folder next to it and pass
# --build-arg PIP_NO_INDEX=1.
ARG BASE=python:3.13-slim

FROM ${BASE} AS build
ARG PIP_NO_INDEX
ARG PIP_INDEX_URL
ENV PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PIP_ROOT_USER_ACTION=ignore
# The folder is optional, so it is named by a glob, which may match nothing.
COPY requirements.lock package[s] /packages/
# Verify the hashes of all locked packages. Only the runtime dependencies are installed below.
RUN python3 -m venv /opt/hvlab \
    && /opt/hvlab/bin/pip download --quiet --no-deps --require-hashes \
        --find-links /packages --dest /packages --requirement /packages/requirements.lock
WORKDIR /source
COPY . .
RUN /opt/hvlab/bin/pip install --quiet --no-index --find-links /packages . \
    && /opt/hvlab/bin/pip uninstall --quiet --yes pip

FROM ${BASE}
COPY --from=build /opt/hvlab /opt/hvlab
# New volumes inherit the owner and mode of these folders.
RUN useradd --uid 10001 --no-create-home --shell /usr/sbin/nologin hvlab \
    && install --directory --owner hvlab --group hvlab --mode 0700 \
        /var/lib/hvlab /var/lib/hvlab/witness
USER hvlab
ENV PYTHONUNBUFFERED=1
ENTRYPOINT ["/opt/hvlab/bin/python", "-m"]
CMD ["agent", "--help"]
