package client

import (
	"net/http"
	"strconv"

	"github.com/tapedeck/tapedeck/core/model"
)

// noteRecovery learns the last recovery from a response's headers, unless it is from another cluster.
func (c *clusterIdentity) noteRecovery(response http.Header) {
	text := response.Get(model.RecoveryHeader)
	if text == "" {
		return
	}
	number, err := strconv.ParseUint(text, 10, 64)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && response.Get(model.ClusterIDHeader) == c.id {
		c.recovery = max(c.recovery, number)
	}
}

// requireRecovery makes the nodes that a recovery has left behind reject a request.
func (c *clusterIdentity) requireRecovery(request http.Header) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.recovery > 0 {
		request.Set(model.RecoveryHeader, strconv.FormatUint(c.recovery, 10))
	}
}
