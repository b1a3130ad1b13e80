package partition

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

const announceRetryPause = time.Second

// announcer tells the coordinators of one partition's log start, during one leadership. Its zero value is ready.
type announcer struct {
	confirmed []model.Offset // by coordinator
	announced model.Offset   // the start that all of them have confirmed
	calls     int            // under way
	retryAt   model.Mono
}

// isBehind reports whether a coordinator may not know of a log start yet.
func (a *announcer) isBehind(start model.Offset) bool { return a.announced < start }

// advance sends the calls that are due, and returns when to run it again. When those calls have ended, wake is
// called to run it at once.
func (a *announcer) advance(h group.Host, news call.AnnounceLogStart, wake func()) model.Mono {
	catalog := h.Catalog()
	if !a.isBehind(news.Start) || a.calls > 0 || catalog == nil {
		return model.Never
	}
	if topic, exists := catalog.TopicByID(news.Topic); !exists || topic.IsHidden() {
		return model.Never
	}
	if h.Now() < a.retryAt {
		return a.retryAt
	}
	if a.confirmed == nil {
		a.confirmed = make([]model.Offset, call.CountCoordinators(catalog))
	}
	news.MapVersion = catalog.Version()
	var behind []int
	for i, confirmed := range a.confirmed {
		if confirmed < news.Start {
			behind = append(behind, i)
		}
	}
	a.calls = len(behind)
	if a.calls == 0 {
		a.announced = news.Start
	}
	for _, i := range behind {
		h.AskThen(model.FirstCoordinatorGroup+model.GroupID(i), new(news), func(_ call.Response, err *model.Error) {
			if err == nil {
				a.confirmed[i] = news.Start
			} else {
				a.retryAt = h.Now().Add(announceRetryPause)
			}
			a.calls--
			if a.calls == 0 {
				wake()
			}
		})
	}
	return model.Never
}
