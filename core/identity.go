package core

// ClusterID returns the id of this node's cluster, or false if the node has not
// created or joined one yet. The id never changes afterwards.
func (s *Shard) ClusterID() (uint64, bool) {
	if s.founding == nil {
		return 0, false
	}
	return s.founding.Cluster, true
}
