# Packages a release archive. The build context is the output folder of `npm run release`.
# See docs/deploy/docker.md.
ARG BASE=debian:13-slim

FROM ${BASE} AS unpack
WORKDIR /release
COPY . .
RUN arch=$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/') && \
    set -- stratalog-*-linux-"$arch".tar.gz && \
    if [ $# != 1 ] || [ ! -f "$1" ]; then \
      echo "The build needs exactly one $arch archive." \
        "Empty the release folder and run: npm run release -- --arch $arch" >&2; \
      exit 1; \
    fi && \
    grep -F "$1" SHA256SUMS | sha256sum --check && \
    mkdir /opt/stratalog && \
    tar -xzf "$1" -C /opt/stratalog --strip-components=1 --no-same-owner

FROM ${BASE}
LABEL org.opencontainers.image.title=Stratalog org.opencontainers.image.licenses=Apache-2.0
RUN groupadd --gid 10001 stratalog && \
    useradd --uid 10001 --gid 10001 --home-dir /var/lib/stratalog --shell /usr/sbin/nologin stratalog && \
    install -d -o stratalog -g stratalog -m 750 /var/lib/stratalog /etc/stratalog && \
    ln -s /opt/stratalog/bin/stratalog /opt/stratalog/node_modules/.bin/node /usr/local/bin/
COPY --from=unpack /opt/stratalog /opt/stratalog

# Kubernetes can enforce runAsNonRoot only for a numeric user.
USER 10001:10001
WORKDIR /var/lib/stratalog
ENTRYPOINT ["stratalog"]
CMD ["start"]
