# An image with the user, paths and commands of apache/rocketmq. See docs/deploy/containers.md.
FROM --platform=$BUILDPLATFORM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETARCH
# The default comes from .git, which a git worktree lacks. `make image` works there too.
ARG VERSION
RUN deploy/stage out/image && cp deploy/docker/*.sh out/image/bin/ && cp LICENSE out/image/
RUN CGO_ENABLED=0 go run -trimpath ./scripts/gen/notices -target linux_${TARGETARCH:-$(go env GOARCH)} \
    ./cmd/castor >out/image/THIRD_PARTY_NOTICES
RUN version=$(scripts/version) && CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -buildvcs=false \
    -o out/image/bin/castor -ldflags "-s -w -X main.version=$version" ./cmd/castor

FROM debian:bookworm-slim
ENV ROCKETMQ_VERSION=5.5.0
ENV ROCKETMQ_HOME=/home/rocketmq/rocketmq-$ROCKETMQ_VERSION
ENV PATH=$ROCKETMQ_HOME/bin:$PATH
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build --chown=3000:3000 /src/out/image $ROCKETMQ_HOME
WORKDIR $ROCKETMQ_HOME/bin
RUN ./setup.sh && rm setup.sh
USER 3000:3000
EXPOSE 9876 9878 10909 10911 10912 5557 8080 8081 8082
ENTRYPOINT ["docker-entrypoint.sh"]
