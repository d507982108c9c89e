# The image of an Odradek node. Build it from the root of the repository:
#   docker build -f deploy/docker/Dockerfile -t odradek:local .
# BASE is the build image, which needs npm and the Node that package.json requires. RUNTIME needs only Node.
ARG BASE=node:26-bookworm-slim
ARG RUNTIME=${BASE}

FROM ${BASE} AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
# Build with the same V8 flag as the entry point, because V8 accepts a code cache only under the
# flags that created it.
RUN NODE_OPTIONS=--max-semi-space-size=16 npm run build -- --product \
 && npm prune --omit=dev --ignore-scripts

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
COPY deploy/prometheus/alerts.yml deploy/prometheus/recording.yml /opt/odradek/deploy/prometheus/
RUN echo "${REVISION}" >/opt/odradek/dist/node/revision
COPY deploy/docker/healthcheck.js deploy/docker/server.properties /etc/odradek/
ENV NODE_ENV=production
USER 10001:10001
WORKDIR /var/lib/odradek
VOLUME /var/lib/odradek
EXPOSE 9092 9093 9644
STOPSIGNAL SIGTERM
# The first start may have to wait for other nodes or recover large logs.
HEALTHCHECK --interval=5s --timeout=3s --start-period=30m --retries=3 \
  CMD ["node", "/etc/odradek/healthcheck.js"]
# The node starts no child processes, so it needs no init process to reap them. `docker run --init`
# or `init: true` only helps with a signal that arrives before the node installs its handlers.
ENTRYPOINT ["node", "--max-semi-space-size=16", "/opt/odradek/dist/node/odradek.cjs"]
CMD ["start", "/etc/odradek/server.properties"]
