# The chart's image. Any Debian 12 will do as its base: this one is already there for our own image.
ARG BASE=python:3.14-slim-bookworm
FROM ${BASE}
# Without the JIT compiler's libraries, the image loads into kind much faster.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends postgresql-15 \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/lib/postgresql/15 \
        /usr/lib/*/libLLVM* /usr/lib/*/libz3* /usr/lib/postgresql/15/lib/bitcode /usr/lib/postgresql/15/lib/llvmjit*
ENV PATH=/usr/lib/postgresql/15/bin:$PATH
