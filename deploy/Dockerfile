# Built by deploy/build-image, which brings the dependencies in as a folder: so no network and no pip is needed in here. Of the base only
# Python and the libraries that it loads go into the image (deploy/image), so any Debian with Python 3.14 can be the base
# (`--build-arg BASE=…`), and no shell, compiler or package manager is in what runs. Works with and without BuildKit.
ARG BASE=python:3.14-slim-bookworm

FROM ${BASE} AS build
ENV PYTHONDONTWRITEBYTECODE=1
COPY image /build/image
ARG TARGETARCH
COPY site-${TARGETARCH} /build/site
RUN ["python3", "/build/image/assemble.py", "dependencies", "/build", "/out"]
RUN ["python3", "/build/image/assemble.py", "runtime", "/build", "/out"]
COPY pyproject.toml /build/
COPY countersign /build/countersign
RUN ["python3", "/build/image/assemble.py", "own", "/build", "/out"]

# Imports our modules with nothing but the image's files, so that a missing library fails the build, and not a pod.
# A chroot would lack /proc, which Rosetta needs to run amd64 programs on a Mac.
FROM scratch AS trial
COPY --from=build /out/runtime/ /
COPY --from=build /out/dependencies/ /
COPY --from=build /out/own/ /own/
COPY --from=build /out/trial.py /
ENV PATH=/usr/local/bin:/usr/bin PYTHONPATH=/own/app:/app:/app/kubernetes.zip PYTHONDONTWRITEBYTECODE=1
RUN ["python3", "-W", "error::ImportWarning", "/trial.py"]

FROM scratch
COPY --from=build /out/runtime/ /
COPY --from=build /out/dependencies/ /
# BuildKit would skip the trial if nothing came from it.
COPY --from=trial /own/ /
ARG BASE
ARG VERSION
ARG REVISION=unknown
LABEL org.opencontainers.image.title="countersign" \
      org.opencontainers.image.description="No AI agent deletes an environment until a second human has signed for it." \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.base.name="${BASE}"
# Unbuffered: a decision is in the log when it is answered. Safe path: where one stands is no place to import from.
ENV PATH=/usr/local/bin:/usr/bin PYTHONPATH=/app:/app/kubernetes.zip PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 PYTHONSAFEPATH=1
# The image has no CA store of its own. HTTP clients use certifi anyway, but mail relies on OpenSSL's default.
ENV SSL_CERT_FILE=/app/certifi/cacert.pem
# By default, glibc keeps the freed buffers of large requests, and Python's small objects cannot reuse that memory.
ENV MALLOC_MMAP_THRESHOLD_=65536
# A platform may run it as any number, which has no home in /etc/passwd.
ENV HOME=/
WORKDIR /
USER 65532:65532
# 8443: the webhook (https). 8080: the operator's probes and metrics (http).
EXPOSE 8443 8080
ENTRYPOINT ["python3", "-m", "countersign"]
