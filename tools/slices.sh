#!/bin/sh
# Selects the part of the long integration tests that CI runs. slices.txt lists the slices.
#
#   slices.sh current      prints the slice of this commit; consecutive commits get consecutive slices
#   slices.sh skipped N    prints the tests of all other slices, as an expression for go test -skip
set -eu
cd "$(dirname "$0")"

slices=$(grep '^[0-9]' slices.txt)
count=$(echo "$slices" | cut -d ' ' -f 1 | sort -u | wc -l)

case "${1-}" in
current)
	commits=$(git rev-list --count HEAD)
	echo $((commits % count + 1))
	;;
skipped)
	if ! echo "$slices" | cut -d ' ' -f 1 | grep -qxF -- "${2-}"; then
		echo "slices: there is no slice '${2-}'; use SLICE=1 to SLICE=$((count))" >&2
		exit 2
	fi
	# A/b becomes ^TestIntegrationA$/^b.
	echo "$slices" | grep -v "^$2 " | cut -d ' ' -f 2- | tr ' ' '\n' |
		sed -E 's|^([^/]*)|^TestIntegration\1$|; s|/|/^|' | paste -s -d '|' -
	;;
*)
	echo "usage: slices.sh current | skipped N" >&2
	exit 2
	;;
esac
