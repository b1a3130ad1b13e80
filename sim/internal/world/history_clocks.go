package world

// ExcuseUndetectableSteps removes the history's lower bounds on ages if nodes that had to judge a
// clock step could not tell it from downtime. Call it before the history is checked.
func (r *Recorder) ExcuseUndetectableSteps() {
	for i := range r.History.Ops {
		c := r.History.Ops[i].Create
		if c == nil {
			continue
		}
		if r.World.stepLookedLikeDowntime(uint32(r.World.Founded)) {
			c.Unused = 0
		}
		if r.World.stepLookedLikeDowntime(r.replicas[c.Topic]) {
			c.Kept = 0
		}
	}
}

// noteReplicas remembers a topic's replication factor; of several topics with one name, 1 prevails.
func (r *Recorder) noteReplicas(topic string, replicas uint32) {
	if r.replicas == nil {
		r.replicas = map[string]uint32{}
	}
	if r.replicas[topic] != 1 {
		r.replicas[topic] = replicas
	}
}
