#!/bin/sh
# Selects the part of the long integration tests that CI runs. slices.txt lists the slices.
#
#   slices.sh current          prints the slice of this commit; consecutive commits get consecutive slices
#   slices.sh skipped N        prints the Go tests of all other slices, as an expression for go test -skip
#   slices.sh skipped-web N    prints the web tests of all other slices, as an expression for Playwright's --grep-invert
#   slices.sh bugs N           prints the planted bugs of the slice, as a list for tapedeck-sim bugs --only
set -eu
cd "$(dirname "$0")"

slices=$(grep '^[0-9]' slices.txt)
count=$(($(echo "$slices" | cut -d ' ' -f 1 | sort -u | wc -l)))
slice=${2-}

require_slice() {
	if ! echo "$slices" | cut -d ' ' -f 1 | grep -qxF -- "$slice"; then
		echo "slices: there is no slice '$slice'; use SLICE=1 to SLICE=$count" >&2
		exit 2
	fi
}

# other_tests prints the names in all other slices, one per line.
other_tests() { echo "$slices" | grep -v "^$slice " | cut -d ' ' -f 2- | tr ' ' '\n'; }

case "${1-}" in
current)
	commits=$(git rev-list --count HEAD)
	echo $((commits % count + 1))
	;;
skipped)
	require_slice
	# A/b becomes ^TestIntegrationA$/^b.
	other_tests | grep -v '^web/' | sed -E 's|^([^/]*)|^TestIntegration\1$|; s|/|/^|' | paste -s -d '|' -
	;;
skipped-web)
	require_slice
	other_tests | sed -n 's|^web/\(.*\)|\1/test/|p' | paste -s -d '|' -
	;;
bugs)
	require_slice
	sed -n 's/^number: //p' ../scenarios/bugs/*.txt | sort -n |
		awk -v count="$count" -v slice="$slice" 'NR % count + 1 == slice' | paste -s -d , -
	;;
*)
	echo "usage: slices.sh current | skipped N | skipped-web N | bugs N" >&2
	exit 2
	;;
esac
