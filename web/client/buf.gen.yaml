# Used by tools/generate.sh, which provides the two input directories.
version: v2
inputs:
  - directory: api
    exclude_paths: [api/tapedeck/v1/peer.proto]
    exclude_types: [google.api.http]
  - directory: google
    types: [google.rpc.Status, google.rpc.ErrorInfo, google.rpc.RetryInfo, google.rpc.BadRequest]
plugins:
  - local: protoc-gen-es
    out: out
    opt: [target=ts, import_extension=js]
# The generated code embeds each file's options, and those for other languages only enlarge a browser's bundle.
# buf cannot delete an option, so this shortens the one that the schema has, and adds no others.
managed:
  enabled: true
  override:
    - { file_option: go_package, value: "-" }
  disable:
    - file_option: csharp_namespace
    - file_option: java_multiple_files
    - file_option: java_outer_classname
    - file_option: java_package
    - file_option: objc_class_prefix
    - file_option: php_metadata_namespace
    - file_option: php_namespace
    - file_option: ruby_package
