# Protobuf modules of this repository: https://buf.build/docs/configuration/v2/buf-yaml
version: v2
modules:
  # Mesos's v1 API. Its names are Mesos's, so of the lint rules only those that protect its users hold.
  - path: sdk
    includes:
      - sdk/mesos
    lint:
      use:
        - PACKAGE_DIRECTORY_MATCH
        - PACKAGE_SAME_GO_PACKAGE
        - IMPORT_USED
        - COMMENT_MESSAGE
        - COMMENT_ENUM
  # The plugin contracts, beside their generated Go.
  - path: sdk/proto
  # The messages between agents and masters.
  - path: host/internal/link/proto
    lint:
      use:
        - STANDARD
        - COMMENT_MESSAGE
    breaking:
      use:
        - WIRE_JSON # no other module can import its Go code
lint:
  use:
    - STANDARD
    - COMMENT_MESSAGE
    - COMMENT_RPC
    - COMMENT_SERVICE
breaking:
  use:
    - FILE
    - WIRE_JSON
