# Adds the operator, the brokers' chart and Helm to the image of infra/docker. The build context is
# the output folder of build.ts. See docs/deploy/operator.md.
ARG BASE
ARG HELM=alpine/helm:4.2.0

FROM ${HELM} AS helm

FROM ${BASE}
COPY --from=helm /usr/bin/helm /usr/local/bin/helm
COPY . /opt/stratalog/operator
# Only the user 10001 may enter the base image's folder.
WORKDIR /tmp
ENTRYPOINT ["node", "/opt/stratalog/operator/main.mjs"]
