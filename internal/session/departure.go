package session

import "github.com/tapedeck/tapedeck/core/model"

// departure is a consumer's progress from Leave to Left.
type departure struct {
	hasBegun bool
	request  task // ends the session
	isDone   bool
}

func (d *departure) done(now model.Mono, b *backoff, err *model.Error) {
	if err != nil && judge(err) != final && d.request.failures < 3 {
		d.request.failed(now, b, err)
		return
	}
	d.isDone = true // at worst the session ends by its timeout
}
