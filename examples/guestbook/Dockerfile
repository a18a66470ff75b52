FROM docker.io/library/golang:1.26 AS build
WORKDIR /guestbook
COPY *.go ./
RUN go mod init guestbook && CGO_ENABLED=0 go build

FROM scratch
ARG VERSION=1
ENV VERSION=$VERSION
COPY --from=build /guestbook/guestbook /guestbook
USER 65532
ENTRYPOINT ["/guestbook"]
