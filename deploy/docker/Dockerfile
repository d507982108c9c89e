# One node of Odradek. Build from the root of the repository:
#   docker build -f deploy/docker/Dockerfile -t odradek:local .
# BASE builds: any image with Node 20.19 or newer and npm. RUNTIME runs: it needs Node alone.
ARG BASE=node:22-bookworm-slim
ARG RUNTIME=${BASE}

FROM ${BASE} AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
# With the flag of the node below: V8 takes what it has compiled under the same flags alone.
# What only tests and tools of this repository need stays behind.
RUN NODE_OPTIONS=--max-semi-space-size=16 npm run build \
 && npm prune --omit=dev --ignore-scripts \
 && chmod 755 dist/node/odradek.cjs \
 && rm -rf dist/bench dist/chaos-tests dist/compat dist/tools \
 && find dist \( -name '*.test.*' -o -name '*.d.ts' -o -name '*.map' -o -name '.tsbuildinfo' \) -delete

FROM ${RUNTIME}
ARG REVISION=unknown
LABEL org.opencontainers.image.title="odradek" \
      org.opencontainers.image.description="A Kafka-compatible event streaming platform that needs only Node.js" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.revision="${REVISION}"
RUN groupadd --gid 10001 odradek \
 && useradd --uid 10001 --gid 10001 --no-create-home --shell /usr/sbin/nologin odradek \
 && mkdir -p /var/lib/odradek /etc/odradek \
 && chown 10001:10001 /var/lib/odradek \
 && ln -s /opt/odradek/dist/node/odradek.cjs /usr/local/bin/odradek
COPY --from=build /build/package.json /build/LICENSE /opt/odradek/
COPY --from=build /build/node_modules /opt/odradek/node_modules
COPY --from=build /build/proto /opt/odradek/proto
COPY --from=build /build/dist /opt/odradek/dist
RUN echo "${REVISION}" >/opt/odradek/dist/node/revision
COPY deploy/docker/healthcheck.js deploy/docker/server.properties /etc/odradek/
ENV NODE_ENV=production
USER 10001:10001
WORKDIR /var/lib/odradek
VOLUME /var/lib/odradek
EXPOSE 9092 9093 9644
STOPSIGNAL SIGTERM
# The first start may wait for other nodes, or read long logs.
HEALTHCHECK --interval=5s --timeout=3s --start-period=30m --retries=3 \
  CMD ["node", "/etc/odradek/healthcheck.js"]
# The node starts no processes, so there is nothing to reap; `docker run --init` and `init: true` are
# good for a signal in the first instants, before it listens to signals.
ENTRYPOINT ["node", "--max-semi-space-size=16", "/opt/odradek/dist/node/odradek.cjs"]
CMD ["start", "/etc/odradek/server.properties"]
