# In the repository root: docker build -f deploy/Dockerfile -t tapedeck:local .
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o /out/tapedeck ./cmd/tapedeck

FROM debian:bookworm-slim
# curl runs the Compose health check.
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates curl \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o 10001 -g 10001 /var/lib/tapedeck
COPY --from=build /out/tapedeck /usr/bin/tapedeck
USER 10001:10001
EXPOSE 7070
ENTRYPOINT ["/usr/bin/tapedeck"]
CMD ["--help"]
