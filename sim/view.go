package sim

import (
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// View holds the optional observers of a run. They do not affect it.
type View struct {
	Line func(string) // takes one line per significant event
	Film *Film        // filled in when the run ends
}

func (v View) observers() world.View {
	if v.Film == nil {
		return world.View{Line: v.Line} // a nil *Film would be an observer
	}
	return world.View{Line: v.Line, Film: v.Film}
}
