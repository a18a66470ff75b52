version: "2"
run:
  timeout: 30m
linters:
  default: none
  enable:
    - errcheck
    - errorlint
    - govet
    - ineffassign
    - nolintlint
    - revive
    - sloglint
    - staticcheck
    - unused
    - depguard
  settings:
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: context-as-argument
        - name: error-naming
        - name: unexported-return
    sloglint:
      static-msg: true
      no-global: all
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (net/http.ResponseWriter).Write
        - (io.ReadCloser).Close
        - (*net/http.Server).Close
        - os.Remove
        - os.RemoveAll
    depguard:
      rules:
        podmaster-stays-small:
          files: ["**/cmd/podmaster/*.go", "**/internal/lease/**/*.go", "!$test"]
          deny:
            - pkg: go.etcd.io/etcd/server/v3
              desc: podmaster must stay small; only hactl embeds etcd
        no-old-rand:
          deny:
            - pkg: math/rand$
              desc: use math/rand/v2
            - pkg: io/ioutil
              desc: use os and io
  exclusions:
    presets: [std-error-handling]
    rules:
      - path: _test\.go
        linters: [errcheck, revive]
      # The recovery keys and recipients of every release are X25519 keys.
      - text: 'SA1019: .*filippo\.io/age\.\w*X25519'
        linters: [staticcheck]
formatters:
  enable: [gofmt]
