# https://golangci-lint.run/docs/configuration/
version: "2"
run:
  build-tags: [deployment, grpcnotrace, jvm]
  allow-serial-runners: true
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
linters:
  default: standard
  enable:
    - errorlint
    - funlen
    - misspell
    - revive
    - unconvert
    - depguard
  settings:
    staticcheck:
      # Without the quick fixes, which are a matter of taste, and without complaints about the fields that Mesos has
      # declared deprecated and frameworks use all the same.
      checks: ["all", "-QF*", "-SA1019", "-ST1000", "-ST1005", "-ST1003"]
    funlen:
      lines: 60
      statements: -1
    revive:
      rules:
        - name: exported
          arguments: [disableChecksOnConstants]
        - name: package-comments
        - name: context-as-argument
        - name: error-naming
        - name: blank-imports
    depguard:
      rules:
        go-plugin-stays-in-the-plugin-host:
          files: ["**/host/**", "!**/host/internal/plugin/**"]
          deny:
            - pkg: github.com/hashicorp/go-plugin
              desc: only host/internal/plugin speaks go-plugin
        state-machines-do-no-io:
          files: ["**/host/internal/master/**", "**/host/internal/agent/*.go", "!**/*_test.go"]
          deny:
            - pkg: google.golang.org/grpc
              desc: effects go out through host/internal/loop/effect
            - pkg: net/http
              desc: effects go out through host/internal/loop/effect
            - pkg: github.com/hashicorp/hcl/v2
              desc: configuration is read by host/internal/config
  exclusions:
    generated: strict
    presets: [std-error-handling]
    rules:
      - path: _test\.go
        linters: [funlen, errcheck, errorlint, misspell]
      - path: sdk/examples/ # what an example does not use is there to be seen
        linters: [unparam]
formatters:
  enable: [gofmt]
