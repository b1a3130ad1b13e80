package contract

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
)

var runs = flag.Uint64("runs", 15, "least number of generated histories")

// maxRuns bounds the search for a rare field or call.
const maxRuns = 500

var histories []*refmodel.History

// history returns a seed's history. The seeds must be asked for in order.
func history(seed uint64) *refmodel.History {
	if int(seed) == len(histories) {
		run(contract{run: func(c *cluster) { histories = append(histories, &record(c).history) }}, seed)
	}
	return histories[seed]
}

// notDrawn lists the calls and fields that the generator leaves to others, by prefix.
var notDrawn = map[string]string{
	"CreateSubscriptionCall.Settings.Push.Principal": "the gateway sets it",
	"CreateSubscriptionCall.Settings.Push.Restored":  "only a backup sets it",
	"UpdateSubscription.Settings.Push.Principal":     "the gateway sets it",
	"UpdateSubscription.Settings.Push.Restored":      "only a backup sets it",
	"TransferPartition":                              "the operator workload", "GetRebalance": "the operator workload",
	"UpgradeCluster": "the upgrade workload", "Restore": "the restore workload",
	"RecoverCluster": "the recovery contract", "ClearLosses": "the recovery contract",
	"GetRouting": "the tests of the Kafka listener", "LocatePartitions": "the tests of the Kafka listener",
	"WithOptions.Options.Cleanup":            "the compaction contract",
	"CreateSubscriptionCall.Options.Cleanup": "it is for topics",
	"DeleteRecords":                          "the Kafka workload",
	"JoinGroup":                              "the groups workload", "SyncGroup": "the groups workload",
	"GroupHeartbeat": "the groups workload", "ConsumerHeartbeat": "the groups workload",
	"LeaveGroup": "the groups workload", "CommitOffsets": "the groups workload", "DeleteGroup": "the groups workload",
	"GetGroup": "the groups workload", "ListGroups": "the groups workload",
	"ListGroupPage": "the contract of expiring groups",
	"ListTopics.":   "the tests of the list RPCs", "ListSubscriptions.Page": "the tests of the list RPCs",
	"GetPolicy": "the access workload", "CheckAccess": "the tests of permissions",
	"ChangePolicy.Change.Quota": "the secured workload", "ChangePolicy.Change.Token.": "the invalid client",
	"CreateTopic.Known": "the gateway", "ChangePolicy.Change.Known": "the gateway", "WithOptions.Token": "the gateway",
	"Schedule.Messages[].ID":        "only a listing sets it",
	"CreateTopic.Settings.IDWindow": "the IDs workload", "UpdateTopic.Settings.IDWindow": "the IDs workload",
	"PublishBatch.Deduplicate":                    "the sessions of the producers",
	"Publish.Messages[].IsCopy":                   "the tests of the clients",
	"Schedule.Messages[].Message.IsCopy":          "the tests of the clients",
	"GetSubscription.GivenUp":                     "the tests of sqlstore",
	"Fetch.KafkaBatches":                          "the Kafka workload",
	"Pull.KafkaBatches":                           "Generator.WithUnmodeled",
	"Fetch.Filter":                                "the tail workload",
	"Pull.Peek":                                   "Generator.WithUnmodeled",
	"PublishBatch.Times":                          "the Kafka workload",
	"PublishBatch.TopicID":                        "the tests of the Kafka listener",
	"GetCluster.Group":                            "only the node sets it, for its health checks",
	"Fetch.Unconfirmed":                           "the Kafka workload",
	"Fetch.TopicID":                               "the tests of the Kafka listener",
	"DeleteTopic.TopicID":                         "the tests of the Kafka listener",
	"Publish.TopicID":                             "the tests of the TypeScript client",
	"Ack.Deliveries":                              "Generator.WithUnmodeled",
	"Pull.FlowControl":                            "Generator.WithUnmodeled",
	"MemberHeartbeat":                             "Generator.WithUnmodeled",
	"Pull.Client.":                                "only the node sets it",
	"Pull.Ahead":                                  "Generator.WithUnmodeled",
	"WithOptions.Options.Alias":                   "subscriptions are created by their own call",
	"CreateSubscriptionCall.Options.RemoveLabels": "the invalid client",

	"CreateSubscriptionCall.Options.KafkaConfig":       "it is for topics",
	"CreateSubscriptionCall.Options.RemoveKafkaConfig": "it is for topics",

	"PauseSubscription": "the progress run", "SkipMessage": "the progress run",
	"CreateSubscriptionCall.Settings.CircuitBreaker":  "the progress run",
	"CreateSubscriptionCall.Settings.StuckAfter":      "the progress run",
	"UpdateSubscription.Settings.CircuitBreaker":      "Generator.Control",
	"CreateSubscriptionCall.Settings.MaxBacklogWait":  "only the diagnosis reads it",
	"UpdateSubscription.Settings.MaxBacklogWait":      "only the diagnosis reads it",
	"UpdateSubscription.Settings.StuckAfter":          "only the diagnosis reads it",
	"CreateSubscriptionCall.Settings.PushContentType": "the tests of the catalog",
	"UpdateSubscription.Settings.PushContentType":     "the tests of the catalog",
	"UpdateSubscription.KeepPushSettings":             "the tests of the catalog",
	"Pull.Buffered":                                   "the Pub/Sub workload",
	"Pull.Consumer":                                   "the Pub/Sub, push and share group workloads",
	"ExtendUnread":                                    "the Pub/Sub workload",
	"ChangeLeases":                                    "the Pub/Sub workload",
	"CreateSubscriptionCall.Settings.ExactlyOnce":     "the Pub/Sub workload",
	"UpdateSubscription.Settings.ExactlyOnce":         "the tests of the Pub/Sub listener",

	"Authenticated.Caller.Kafka":         "the access workload",
	"Authenticated.Caller.GroupsOmitted": "it only extends the text of a denial",

	"UpdateTopic.Settings.TimestampType": "the lookups workload",
	"CreateTopic.Settings.TimestampType": "the comparison with Kafka",

	"Admin.CheckOnly":              "the tests of the Kafka listener",
	"Publish.KeyHash":              "the tests of the clients",
	"PublishBatch.KeyHash":         "the tests of the clients",
	"DismissDeadLetters.Partition": "Redrive.Partition, which takes the same path",
	"Redrive.Start":                "the contract of lost dead letters, and the tests of the CLI",

	"BindShareGroup":  "the share workload",
	"GetGroupConfig":  "the share workload",
	"Pull.Scope":      "the share workload",
	"Pull.Prefetches": "the share workload",
	"Ack.WhileLeased": "the share workload",
	"Nack.MemberLost": "the share workload",

	"CreateSubscriptionCall.Settings.ShareGroup": "only BindShareGroup sets it",
	"CreateSubscriptionCall.Settings.Automatic":  "only BindShareGroup sets it",
	"UpdateSubscription.Settings.ShareGroup":     "only BindShareGroup sets it",
	"UpdateSubscription.Settings.Automatic":      "only BindShareGroup sets it",

	"CreateSubscriptionCall.Settings.PubSubName":    "the contract of share groups",
	"CreateSubscriptionCall.Settings.DeclaredGroup": "the contract of share groups",
	"UpdateSubscription.Settings.PubSubName":        "the contract of share groups",
	"UpdateSubscription.Settings.DeclaredGroup":     "the contract of share groups",
}

// visit calls f with the path of each field of a request, and whether the field is set.
func visit(path string, v reflect.Value, f func(path string, set bool)) {
	switch v.Kind() {
	case reflect.Interface:
		if !v.IsNil() {
			visit(v.Elem().Type().Elem().Name(), v.Elem(), f)
		}
	case reflect.Pointer:
		if v.IsNil() {
			v = reflect.New(v.Type().Elem())
		}
		visit(path, v.Elem(), f)
	case reflect.Struct:
		f(path, true)
		for i := range v.NumField() {
			visit(path+"."+v.Type().Field(i).Name, v.Field(i), f)
		}
	default:
		f(path, !v.IsZero())
		for i := 0; v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct && i < v.Len(); i++ {
			visit(path+"[]", v.Index(i), f)
		}
	}
}

// clientCalls returns the names of the types that implement call.Client.
func clientCalls(t *testing.T) (names []string) {
	t.Helper()
	files, _ := filepath.Glob("../../../core/call/*.go")
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Name.Name == "client" {
				names = append(names, f.Recv.List[0].Type.(*ast.StarExpr).X.(*ast.Ident).Name)
			}
		}
	}
	if len(names) == 0 {
		t.Fatal("found no client calls")
	}
	return names
}

func missing(drawn map[string]bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(drawn)), func(field string) bool {
		return drawn[field] || slices.ContainsFunc(slices.Collect(maps.Keys(notDrawn)), func(prefix string) bool {
			return strings.HasPrefix(field, prefix)
		})
	})
}

func TestEveryFieldIsDrawn(t *testing.T) {
	drawn, combined := map[string]bool{}, map[[2]string]bool{}
	for _, name := range clientCalls(t) {
		drawn[name] = false
	}
	for seed := uint64(0); seed < *runs || seed < maxRuns && len(missing(drawn)) > 0; seed++ {
		for _, c := range history(seed).Calls {
			var set []string
			visit("", reflect.ValueOf(&c.Request).Elem(), func(path string, isSet bool) {
				if drawn[path] = drawn[path] || isSet; isSet {
					set = append(set, path)
				}
			})
			slices.Sort(set)
			set = slices.Compact(set) // a list repeats its paths for each element
			for _, a := range set {
				for _, b := range set {
					combined[[2]string{a, b}] = true
				}
			}
		}
	}
	if fields := missing(drawn); len(fields) > 0 {
		t.Fatalf("never drawn: %v", fields)
	}
	fields := slices.Sorted(maps.Keys(drawn))
	for i, a := range fields {
		request, _, _ := strings.Cut(a, ".")
		for _, b := range fields[i+1:] {
			if drawn[a] && drawn[b] && strings.HasPrefix(b, request+".") && !combined[[2]string{a, b}] {
				t.Logf("never combined: %s and %s", a, b)
			}
		}
	}
}

// falsifications each change a call of a valid history, if it is of their kind.
var falsifications = map[string]func(c *refmodel.Call) bool{
	"one attempt more": func(c *refmodel.Call) bool {
		return changePull(c, func(r *call.PullResult) { r.Ranges[0].Attempt++ })
	},
	"a lost delivery": func(c *refmodel.Call) bool {
		return changePull(c, func(r *call.PullResult) { r.Ranges = nil })
	},
	"a late delivery": func(c *refmodel.Call) bool {
		return c.To-c.From > time.Second && changePull(c, func(*call.PullResult) { c.To += time.Minute })
	},
	"an early redelivery": func(c *refmodel.Call) bool {
		q, ok := c.Request.(*call.Nack)
		if ok = ok && c.Err == nil && q.Delay == call.AtOnce && !q.Unsent; ok {
			slow := *q
			slow.Delay, c.Request = time.Hour, &slow
		}
		return ok
	},
	"a release after a cancellation": func(c *refmodel.Call) bool {
		q, ok := c.Request.(*call.CancelScheduled)
		if ok = ok && c.Err == nil && len(c.Result.(*call.CancelScheduledResult).Canceled) == 0; ok {
			c.Result = &call.CancelScheduledResult{Canceled: q.IDs}
		}
		return ok
	},
	"a needless refusal": func(c *refmodel.Call) bool {
		_, ok := c.Result.(*call.AckCallResult)
		c.Result, c.Err = nil, model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0, "fenced")
		return ok
	},
	"a missing denial": func(c *refmodel.Call) bool {
		denied := c.Err != nil && c.Err.Code == model.PermissionDenied
		c.Err = model.Errorf(model.NotFound, "missing")
		return denied
	},
}

func changePull(c *refmodel.Call, change func(*call.PullResult)) bool {
	r, ok := c.Result.(*call.PullResult)
	if ok = ok && len(r.Ranges) > 0; ok {
		r = new(*r)
		r.Ranges, c.Result = slices.Clone(r.Ranges), r
		change(r)
	}
	return ok
}

// A falsified call can be without visible effect, so up to 20 of each kind are tried.
func TestTheModelRejectsFalseHistories(t *testing.T) {
	for name, falsify := range falsifications {
		tried, rejected := 0, 0
		for seed := uint64(0); seed < maxRuns && tried < 20 && rejected < 2; seed++ {
			h := *history(seed)
			for i := range h.Calls {
				if c := *h.Calls[i]; falsify(&c) {
					h.Calls = slices.Concat(h.Calls[:i], []*refmodel.Call{&c}, h.Calls[i+1:])
					if tried++; refmodel.Check(&h) != nil {
						rejected++
					}
					break
				}
			}
		}
		if rejected < 2 {
			t.Errorf("%s: %d of %d were rejected", name, rejected, tried)
		}
	}
}
