FROM --platform=$BUILDPLATFORM docker.io/library/golang:1.27 AS build
ARG TARGETARCH
WORKDIR /guestbook
COPY *.go ./
RUN go mod init guestbook && CGO_ENABLED=0 GOARCH=$TARGETARCH go build

FROM scratch
ARG VERSION=1
ENV VERSION=$VERSION
COPY --from=build /guestbook/guestbook /guestbook
USER 65532
ENTRYPOINT ["/guestbook"]
