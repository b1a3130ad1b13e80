package group

import "github.com/tapedeck/tapedeck/core/logtime"

// ReadClocks returns what the host's clocks show now.
func ReadClocks(h Host) logtime.Reading {
	return logtime.Reading{
		Mono:            h.Now(),
		Wall:            h.Wall(),
		WallTrusted:     h.WallTrusted(),
		LastForwardStep: h.LastForwardStep(),
	}
}
