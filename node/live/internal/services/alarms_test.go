package services

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

type clusterView = tapedeckv1.GetClusterResponse

// healthyView is n1's view of one partition on three nodes.
func healthyView() *clusterView {
	view := &clusterView{Self: "n1", Groups: []*tapedeckv1.GroupInfo{
		{Id: 7, Kind: tapedeckv1.GroupKind_GROUP_KIND_PARTITION, Topic: "t:scheduled", Leader: "n1"}}}
	for _, id := range []string{"n1", "n2", "n3"} {
		view.Nodes = append(view.Nodes, &tapedeckv1.NodeInfo{Id: id, Reachable: true})
		view.Groups[0].Replicas = append(view.Groups[0].Replicas, &tapedeckv1.ReplicaInfo{Node: id})
	}
	return view
}

func kindsOf(alarms []*tapedeckv1.Alarm) string {
	var kinds []string
	for _, a := range alarms {
		kinds = append(kinds, strings.TrimPrefix(a.GetKind().String(), "ALARM_KIND_"))
	}
	return strings.Join(kinds, " ")
}

func TestEachFaultOfANodeOrGroupIsAnAlarm(t *testing.T) {
	cut := []*tapedeckv1.CutLink{{Node: "n1", OtherNode: "n2"}}
	for _, c := range []struct {
		fault         func(*clusterView, *tapedeckv1.GroupInfo)
		kinds, health string
	}{
		{func(*clusterView, *tapedeckv1.GroupInfo) {}, "", "HEALTHY"},
		{func(_ *clusterView, g *tapedeckv1.GroupInfo) { g.Changing = true }, "", "MOVING"},
		{func(v *clusterView, _ *tapedeckv1.GroupInfo) { v.Groups = nil }, "NOT_READY", "UNSPECIFIED"},
		{func(_ *clusterView, g *tapedeckv1.GroupInfo) { g.Leader = "" }, "NO_LEADER", "NO_LEADER"},
		{func(_ *clusterView, g *tapedeckv1.GroupInfo) { // only the other nodes know its leader
			g.Leader = ""
			g.Replicas = g.Replicas[2:]
		}, "", "HEALTHY"},
		{func(v *clusterView, _ *tapedeckv1.GroupInfo) { v.Nodes[1].Reachable = false },
			"NODE_UNREACHABLE", "UNDER_REPLICATED"},
		{func(v *clusterView, _ *tapedeckv1.GroupInfo) { v.CutLinks = cut }, "CUT_LINK", "CUT_LINK"},
		{func(v *clusterView, _ *tapedeckv1.GroupInfo) { // nobody must advise to remove n2
			v.CutLinks = cut
			v.Nodes[1].Reachable = false
		}, "CUT_LINK", "UNDER_REPLICATED"},
		{func(v *clusterView, g *tapedeckv1.GroupInfo) {
			v.Nodes[0].DiskLow = true
			g.LacksSpace = true
		}, "PUBLISHES_FAIL DISK_LOW", "PUBLISHES_FAIL"},
		{func(v *clusterView, _ *tapedeckv1.GroupInfo) { v.Nodes[1].OtherDirectory = true },
			"DATA_DIRECTORY_MISSING", "HEALTHY"},
		{func(_ *clusterView, g *tapedeckv1.GroupInfo) { g.LacksReplicas = true }, "TOO_FEW_REPLICAS", "UNDER_REPLICATED"},
		{func(v *clusterView, g *tapedeckv1.GroupInfo) {
			v.RecoveryLosses = 1
			v.AccessCurrentTime = timestamppb.Now()
			g.Recovered = true
		}, "RECOVERY_LOSSES ACCESS_UNDONE", "POSSIBLE_DATA_LOSS"},
		{func(v *clusterView, _ *tapedeckv1.GroupInfo) { v.AccessSuspended = true }, "ACCESS_SUSPENDED", "HEALTHY"},
	} {
		view := healthyView()
		group := view.Groups[0]
		c.fault(view, group)
		report := new(findings{alarms: judgeNodes(view)}).report(0)
		if kinds := kindsOf(report.GetAlarms()); kinds != c.kinds || group.GetHealth().String() != "GROUP_HEALTH_"+c.health {
			t.Errorf("got %q and %v, want %q and %s", kinds, group.GetHealth(), c.kinds, c.health)
		}
	}
}

func TestLostQuorumsAreExplained(t *testing.T) {
	type replicas = []*tapedeckv1.ReplicaInfo
	self := &tapedeckv1.ReplicaInfo{Node: "n1"}
	up := &tapedeckv1.ReplicaInfo{Node: "n2"}
	down := &tapedeckv1.ReplicaInfo{Node: "n3"}
	lost4, lost5 := &tapedeckv1.ReplicaInfo{Node: "n4", Lost: true}, &tapedeckv1.ReplicaInfo{Node: "n5", Lost: true}
	learner := &tapedeckv1.ReplicaInfo{Node: "n2", Learner: true}
	for name, c := range map[string]struct {
		group *tapedeckv1.GroupInfo
		cause string
	}{
		"a minority is lost":       {&tapedeckv1.GroupInfo{Replicas: replicas{self, up, lost4}}, ""},
		"a leader reaches further": {&tapedeckv1.GroupInfo{Replicas: replicas{up, down, lost4}, Leader: "n2"}, ""},
		"the voters are changing": {
			&tapedeckv1.GroupInfo{Replicas: replicas{self, lost4, lost5}, Leader: "n1", Changing: true}, ""},
		"the leader is outdated": {
			&tapedeckv1.GroupInfo{Replicas: replicas{up, lost5, lost4}, Leader: "n2"}, "replicas on n4, n5 were in data"},
		"a learner does not vote": {
			&tapedeckv1.GroupInfo{Replicas: replicas{self, learner, lost4}}, "replicas on n4 were in data"},
		"both causes": {
			&tapedeckv1.GroupInfo{Replicas: replicas{self, down, lost4}}, "in use; n1 cannot reach their replicas on n3."},
	} {
		got := ""
		for _, a := range judgeNodes(&clusterView{
			Self:   "n1",
			Nodes:  []*tapedeckv1.NodeInfo{{Id: "n1"}, {Id: "n2", Reachable: true}, {Id: "n3"}},
			Groups: []*tapedeckv1.GroupInfo{c.group},
		}) {
			if a.GetKind() == tapedeckv1.AlarmKind_ALARM_KIND_NO_QUORUM {
				got = a.GetSummary()
			}
		}
		if (got == "") != (c.cause == "") || !strings.Contains(got, c.cause) {
			t.Errorf("%s: want the cause %q, got %q", name, c.cause, got)
		}
	}
}

func TestAlarmsHaveWhatEachNodeKnowsOfItself(t *testing.T) {
	view := healthyView()
	view.Nodes[2] = &tapedeckv1.NodeInfo{Id: "n3", SignOfLife: "it is stopping"}
	view.Nodes = append(view.Nodes, &tapedeckv1.NodeInfo{Id: "silent", Reachable: true})
	view.Groups = append(view.Groups, &tapedeckv1.GroupInfo{Id: 8, Replicas: []*tapedeckv1.ReplicaInfo{{Node: "n2"}}})
	views := map[string]*clusterView{
		"n2": {ObjectStoreUnusable: true, Groups: []*tapedeckv1.GroupInfo{{Id: 7, Unrepaired: true}, {Id: 8, Leader: "n2"}}},
		"n3": {Nodes: []*tapedeckv1.NodeInfo{{Id: "n3", DiskStalled: true}}},
	}
	ask := func(node string) (*clusterView, error) {
		if own := views[node]; own != nil {
			return own, nil
		}
		return nil, errors.New("no response")
	}
	if silent := addNodeReports(view, ask, time.Time{}); !slices.Equal(silent, []string{"n2", "silent"}) {
		t.Errorf("without time to ask, the silent nodes are %v", silent)
	}
	if silent := addNodeReports(view, ask, time.Now().Add(time.Hour)); !slices.Equal(silent, []string{"silent"}) {
		t.Errorf("the silent nodes are %v", silent)
	}
	alarms := new(findings{alarms: judgeNodes(view)}).report(0).GetAlarms()
	if kinds := kindsOf(alarms); kinds != "DISK_STALLED UNREADABLE_MESSAGES OBJECT_STORE" {
		t.Fatalf("the alarms are %s", kinds)
	}
	if topics, leader := alarms[1].GetTopics(), view.Groups[1].GetLeader(); !slices.Equal(topics, []string{"t"}) ||
		leader != "n2" {
		t.Errorf("the unreadable topics are %v, and the other group's leader is %q", topics, leader)
	}
}

func TestTheMostUrgentAlarmsAreListedFirst(t *testing.T) {
	var f findings
	add := func(name string, cause tapedeckv1.DiagnosisCause) {
		alarm := alarmOf(tapedeckv1.AlarmKind_ALARM_KIND_SUBSCRIPTION, &tapedeckv1.Diagnosis{Cause: cause},
			call.LostMessages{})
		alarm.Subscription = name
		f.alarms = append(f.alarms, alarm)
	}
	for i := range 500 {
		add(fmt.Sprintf("idle-%03d", i), tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_NO_CONSUMER)
	}
	add("slow", tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_TOO_SLOW)
	add("stuck", tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_STUCK)
	add("unexplained", tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_UNSPECIFIED)
	add("z-lost", tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_LOST)
	f.alarms = append(f.alarms, &tapedeckv1.Alarm{Kind: tapedeckv1.AlarmKind_ALARM_KIND_DISK_LOW, Title: "disk"},
		&tapedeckv1.Alarm{Kind: tapedeckv1.AlarmKind_ALARM_KIND_NO_QUORUM, Title: "quorum"})

	report := f.report(tapedeckv1.AlarmScope_ALARM_SCOPE_ALL)
	var first []string
	for _, a := range report.GetAlarms()[:7] {
		first = append(first, fmt.Sprintf("%s %s %v", a.GetTitle(), a.GetSubscription(), a.GetCritical()))
	}
	want := []string{"quorum  true", "Lost z-lost true", "Stuck stuck true", "Cause unknown unexplained true",
		"disk  false", "Too slow slow false", "No consumer idle-000 false"}
	if !slices.Equal(first, want) || len(report.GetAlarms()) != maxListedAlarms || report.GetTotal() != 506 {
		t.Errorf("%d of %d alarms start with %q", len(report.GetAlarms()), report.GetTotal(), first)
	}
}

func TestALossOutranksItsCause(t *testing.T) {
	absent := &tapedeckv1.Diagnosis{Cause: tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_NO_CONSUMER, Alarm: true}
	for losses, want := range map[call.LostMessages]urgency{{}: unattended, {Count: 1}: messagesLost} {
		if got := urgencyOf(alarmOf(tapedeckv1.AlarmKind_ALARM_KIND_SUBSCRIPTION, absent, losses)); got != want {
			t.Errorf("with the losses %+v, the urgency is %d; want %d", losses, got, want)
		}
	}
}

func TestAGroupThatHasCommittedNothingIsNotHealthy(t *testing.T) {
	abandoned := &call.GroupDescription{Health: call.GroupHealth{Now: 1}}
	abandoned.Name = "mail"
	if got := (consumerCheck{}).judgeGroup(t.Context(), abandoned, false); !strings.Contains(got.failure, `"mail"`) {
		t.Errorf("the verdict is %+v", got)
	}
}

func TestDeadLettersAreAnAlarmWhileTheyWaitAndAfterALoss(t *testing.T) {
	now := time.Now()
	ago := func(d time.Duration) model.Wall { return model.Wall(now.Add(-d).UnixNano()) }
	for want, status := range map[string]call.DeadLetterStatus{
		"":                                       {Lost: 3, LastLoss: ago(2 * time.Hour)},
		"DEAD_LETTERS_WAITING":                   {Waiting: 1},
		"DEAD_LETTERS_LOST DEAD_LETTERS_WAITING": {Waiting: 1, Lost: 3, LastLoss: ago(time.Minute)},
	} {
		if got := kindsOf(deadLetterAlarms("t", &call.DeadLetterBacklog{DeadLetterStatus: status}, now)); got != want {
			t.Errorf("%+v gives %q, want %q", status, got, want)
		}
	}
}
