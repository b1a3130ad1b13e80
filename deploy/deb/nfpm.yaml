# tools/dist.sh sets the variables and runs nfpm in a directory with the archive's contents.
name: tapedeck
arch: ${ARCH}
version: ${VERSION}
version_schema: none
maintainer: ${MAINTAINER}
section: net
priority: optional
description: |-
  replicated publish/subscribe broker with replay
  Tapedeck stores topics as partitioned logs and replicates them with raft.
  This package contains the broker, its command line and its simulator.
depends:
  - systemd | systemd-sysusers
recommends:
  - ca-certificates
contents:
  - {src: tapedeck, dst: /usr/bin/tapedeck}
  - {src: tapedeck-sim, dst: /usr/bin/tapedeck-sim}
  - {src: deb/tapedeck.yaml, dst: /etc/tapedeck/tapedeck.yaml, type: config, file_info: {mode: 0644}}
  - {src: deb/tapedeck.service, dst: /usr/lib/systemd/system/tapedeck.service, file_info: {mode: 0644}}
  - {src: deb/sysusers.conf, dst: /usr/lib/sysusers.d/tapedeck.conf, file_info: {mode: 0644}}
  - {src: deploy/monitoring/*, dst: /usr/share/tapedeck/}
  - {src: deploy/kafka-migrate.sh, dst: /usr/share/tapedeck/kafka-migrate.sh, file_info: {mode: 0755}}
  - {src: ./*.md, dst: /usr/share/doc/tapedeck/}
  - {src: docs, dst: /usr/share/doc/tapedeck/docs, type: tree}
  # The manual links to these files at their place in the archive.
  - {src: ../../../tapedeck, dst: /usr/share/doc/tapedeck/deploy/monitoring, type: symlink}
  - {src: ../../../tapedeck/kafka-migrate.sh, dst: /usr/share/doc/tapedeck/deploy/kafka-migrate.sh, type: symlink}
scripts:
  postinstall: deb/postinst
  preremove: deb/prerm
  postremove: deb/postrm
