#!/bin/bash
# Renders deploy/kubernetes.yaml from the chart's default values. It needs helm.
#   chart.sh          writes the file
#   chart.sh check    fails if the file is out of date, or if the chart has a mistake
set -euo pipefail
cd "$(dirname "$0")/../deploy"

render() {
	echo "# Three nodes with TLS and authentication. Set the image and create the Secret first; see docs/operations/deployment.md."
	echo "# make kubernetes-manifest generates this file from the Helm chart."
	helm template tapedeck chart | sed -e 1d -e '/^# Source: /d' -e '/^$/d'
}

manifest=$(render)
if [ "${1-}" != check ]; then
	echo "$manifest" >kubernetes.yaml
	exit
fi
helm lint --strict --quiet chart --set racksFromZones=true,kafka.enabled=true,pubsub.enabled=true \
	--set publicCertificateSecretName=public,prometheus.enabled=true --set-file prometheus.rules=monitoring/alerts.yml
diff -u kubernetes.yaml - <<<"$manifest" || {
	echo "deploy/kubernetes.yaml is out of date; run: make kubernetes-manifest" >&2
	exit 1
}
