package main

import "testing"

func TestRestoreExplainsWhatItNeeds(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.fails("restore --from file://backup", "--object-store")
	s.fails("restore --from file://backup --source yesterday", "hexadecimal")
}
