package authz

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// memberSuffix gives each principal its own member names. Builtin callers have no suffix, so an
// operator can address any member by its full name.
func memberSuffix(caller auth.Caller) model.MemberID {
	if caller.Builtin != 0 {
		return ""
	}
	return model.MemberID("." + auth.HashOf(caller.Principal).ID())
}

// ScopeMember returns the call with its member, if any, in the caller's namespace. It does not modify c.
func ScopeMember(caller auth.Caller, c call.Client, random func() uint64) (call.Client, *model.Error) {
	var member *model.MemberID
	switch v := c.(type) {
	case *call.Pull:
		v = new(*v)
		v.Client.Principal = caller.Principal
		if c, member = v, &v.Member; v.Member == "" {
			v.Member = model.MemberID(fmt.Sprintf("m-%016x", random()))
		}
	case *call.Ack:
		v = new(*v)
		c, member = v, &v.Member
	case *call.Nack:
		v = new(*v)
		c, member = v, &v.Member
	case *call.ExtendLease:
		v = new(*v)
		c, member = v, &v.Member
	case *call.ChangeLeases:
		v = new(*v)
		c, member = v, &v.Member
	case *call.ExtendUnread:
		v = new(*v)
		c, member = v, &v.Member
	case *call.MemberHeartbeat:
		v = new(*v)
		c, member = v, &v.Member
	case *call.LeaveSubscription:
		v = new(*v)
		c, member = v, &v.Member
	default:
		return c, nil
	}
	suffix := memberSuffix(caller)
	if limit := model.MaxNameBytes - len(suffix); len(*member) > limit {
		return nil, model.Invalid("member", "has %d characters; at most %d are allowed", len(*member), limit)
	}
	err := model.ValidateName("member", string(*member))
	*member += suffix
	return c, err
}
