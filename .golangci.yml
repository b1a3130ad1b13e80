# golangci-lint v2. The order of imports and purity are checked by tools/house.
version: "2"

run:
  allow-serial-runners: true

# make lint drops most findings in files of release 40f2275, so the report must be complete.
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - asciicheck
    - bidichk
    - bodyclose
    - copyloopvar
    - durationcheck
    - errname
    - errorlint
    - gocheckcompilerdirectives
    - makezero
    - misspell
    - nilerr
    - nolintlint
    - predeclared
    - reassign
    - unconvert
    - usestdlibvars
    - wastedassign
    # These and govet apply to the files of release 40f2275 too; see tools/lint.
    - depguard
    - forbidigo
    - godoclint
    - lll
  settings:
    depguard:
      rules:
        product:
          list-mode: lax
          files:
            - $all
            - "!$test"
            - "!${config-path}/{sim,tools,internal/testkit,cmd/tapedeck-sim,web/playground,node/livetest}/**"
            - "!${config-path}/bench/*/**" # package bench itself is part of the tapedeck command
          deny:
            - pkg: github.com/tapedeck/tapedeck/internal/testkit
              desc: product packages must not import the test harnesses; move what both need to internal
    # Each of these reads a batch outside a node's memory limit. The exclusions below list the files that may.
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^(kafkacodec\.(Unpack|Decompressor)|zstd\.NewReader|s2\.Decode|admission\.UncachedDecoder)$
          msg: use the node's decoder in node/live/internal/admission
        - pattern: ^live\.(DecodeBatch|NewSlicer)$
          msg: use the node's decoder in node/live/internal/admission
        - pattern: ^admission\.Decoder\.Unpack$
          msg: hold a slot of the decoder, and list the file in .golangci.yml
        - pattern: ^batch\.View\.Messages(Into)?$
          msg: it builds all messages of a batch; use View.Scan
    godoclint:
      default: none
      enable: [pkg-doc, single-pkg-doc, require-pkg-doc]
    lll:
      line-length: 120
      tab-width: 1
    misspell:
      locale: US
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      checks: ["all", "-ST1000"] # godoclint checks package comments
  exclusions:
    generated: strict
    rules:
      # Stored batches and released clients use S2.
      - linters: [staticcheck]
        text: SA1019.*compress/s2\.Encode
      - linters: [forbidigo]
        path-except: ^(core|node|cmd/internal/nodecmd)/
      - linters: [forbidigo, godoclint]
        path: _test\.go$
      - linters: [forbidigo]
        path: ^node/live/internal/admission/
      # A request has a budget of its own.
      - linters: [forbidigo]
        path: ^node/live/internal/kafkaapi/publisher\.go$
        text: Decompressor
      # Exports run offline.
      - linters: [forbidigo]
        path: ^cmd/internal/nodecmd/export(_chunks)?\.go$
        text: NewSlicer
      # These hold a slot while they decode.
      - linters: [forbidigo]
        path: ^node/live/(node|adapter|internal/(services/encode|kafkaapi/(read|share_fetch)|pusher/runner))\.go$
        text: Decoder\.Unpack
      - linters: [forbidigo]
        path: ^(core/batch/(message|slice)|node/live/adapter)\.go$
        text: \.Messages|UncachedDecoder

formatters:
  enable:
    - gofmt
