# golangci-lint v2. Who may import whom, purity and line width are checked by
# tools/house, which gives the reason for each ban.
version: "2"

run:
  allow-serial-runners: true

# make lint drops the findings in files of release 40f2275, so the report must be complete.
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
  settings:
    misspell:
      locale: US
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      checks: ["all", "-ST1000"] # tools/house looks after package comments
  exclusions:
    generated: strict
    rules:
      # Stored batches and released clients use S2.
      - linters: [staticcheck]
        text: SA1019.*compress/s2\.Encode

formatters:
  enable:
    - gofmt
