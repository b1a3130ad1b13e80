package scenario

import (
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/sim/internal/config"
)

// scope says in which kind of scenario a command is valid.
type scope int

const (
	opening scope = iota // the first command, which decides the kind
	inCluster
	inSwarm
	inEither
)

type handler struct {
	scope scope
	run   func(s *scenario, c *command)
}

// handlers is the table of commands. In addition, each group of options is a swarm command.
var handlers = map[string]handler{
	// cmd_cluster.go
	"cluster":   {opening, (*scenario).cluster},
	"run":       {inCluster, (*scenario).advance},
	"mark":      {inCluster, (*scenario).mark},
	"choose":    {inCluster, (*scenario).choose},
	"check":     {inCluster, (*scenario).check},
	"settle":    {inCluster, (*scenario).settle},
	"await":     {inCluster, (*scenario).await},
	"leader":    {inCluster, (*scenario).leader},
	"terms":     {inCluster, (*scenario).terms},
	"elections": {inCluster, (*scenario).elections},

	// cmd_nodes.go
	"crash":   {inCluster, (*scenario).crash},
	"stop":    {inCluster, (*scenario).stop},
	"restart": {inCluster, (*scenario).restart},
	"roll":    {inCluster, (*scenario).roll},
	"pause":   {inCluster, (*scenario).pause},
	"resume":  {inCluster, (*scenario).resume},
	"clock":   {inCluster, (*scenario).clock},

	// cmd_network.go
	"cut":       {inCluster, (*scenario).cut},
	"isolate":   {inCluster, (*scenario).isolate},
	"bridge":    {inCluster, (*scenario).bridge},
	"slow":      {inCluster, (*scenario).slow},
	"bandwidth": {inCluster, (*scenario).bandwidth},
	"hold":      {inCluster, (*scenario).hold},
	"release":   {inCluster, (*scenario).release},
	"heal":      {inCluster, (*scenario).heal},

	// cmd_disks.go
	"disk":    {inCluster, (*scenario).disk},
	"fill":    {inCluster, (*scenario).fill},
	"failing": {inCluster, (*scenario).failing},
	"mend":    {inCluster, (*scenario).mend},
	"damage":  {inCluster, (*scenario).damage},
	"wipe":    {inCluster, (*scenario).wipe},
	"copy":    {inCluster, (*scenario).copyFolder},
	"setback": {inCluster, (*scenario).setBack},

	// cmd_topics.go
	"topic":   {inEither, (*scenario).topic},
	"update":  {inCluster, (*scenario).update},
	"delete":  {inCluster, (*scenario).deleteTopic},
	"open":    {inCluster, (*scenario).open},
	"publish": {inCluster, (*scenario).publish},
	"fetch":   {inCluster, (*scenario).fetch},

	// cmd_compaction.go
	"compact":    {inCluster, (*scenario).compact},
	"compaction": {inCluster, (*scenario).compaction},

	// cmd_scheduled.go
	"schedule":  {inCluster, (*scenario).schedule},
	"scheduled": {inCluster, (*scenario).listScheduled},
	"cancel":    {inCluster, (*scenario).cancelScheduled},
	"redrive":   {inCluster, (*scenario).redrive},

	// cmd_subscriptions.go
	"subscribe": {inCluster, (*scenario).subscribe},
	"pull":      {inCluster, (*scenario).pull},
	"ack":       {inCluster, (*scenario).ack},
	"nack":      {inCluster, (*scenario).nack},
	"extend":    {inCluster, (*scenario).extend},
	"heartbeat": {inCluster, (*scenario).heartbeat},
	"leave":     {inCluster, (*scenario).leave},
	"seek":      {inCluster, (*scenario).seek},
	"snapshot":  {inCluster, (*scenario).snapshot},
	"describe":  {inCluster, (*scenario).describe},

	// cmd_operator.go
	"add":      {inCluster, (*scenario).add},
	"remove":   {inCluster, (*scenario).remove},
	"drain":    {inCluster, (*scenario).drain},
	"undrain":  {inCluster, (*scenario).undrain},
	"move":     {inCluster, (*scenario).move},
	"transfer": {inCluster, (*scenario).transfer},
	"upgrade":  {inCluster, (*scenario).upgrade},

	// cmd_placement.go
	"resize":    {inCluster, (*scenario).resize},
	"rebuild":   {inCluster, (*scenario).rebuild},
	"rebalance": {inCluster, (*scenario).rebalance},
	"replicas":  {inCluster, (*scenario).replicas},
	"shares":    {inCluster, (*scenario).shares},
	"status":    {inCluster, (*scenario).status},

	// cmd_recovery.go
	"takeover": {inCluster, (*scenario).takeOver},
	"responds": {inCluster, (*scenario).responds},
	"recover":  {inCluster, (*scenario).recoverCluster},

	// cmd_store.go
	"store":    {inCluster, (*scenario).store},
	"flags":    {inCluster, (*scenario).flags},
	"tiers":    {inCluster, (*scenario).tiers},
	"backup":   {inCluster, (*scenario).backup},
	"coldcopy": {inCluster, (*scenario).coldCopy},
	"rollback": {inCluster, (*scenario).rollBack},
	"destroy":  {inCluster, (*scenario).destroy},
	"restore":  {inCluster, (*scenario).restoreCluster},

	// cmd_swarm.go
	"swarm":   {opening, (*scenario).swarm},
	"work":    {inSwarm, (*scenario).planWork},
	"strike":  {inEither, (*scenario).strike},
	"verdict": {inSwarm, (*scenario).verdict},
}

func lookup(name string) (handler, bool) {
	if h, ok := handlers[name]; ok {
		return h, true
	}
	isGroup := slices.ContainsFunc(new(config.Options).Knobs(), func(g config.KnobGroup) bool { return g.Name == name })
	return handler{inSwarm, func(s *scenario, c *command) { s.turn(c, name) }}, isGroup
}

// Commands returns the names of all commands, sorted.
func Commands() []string {
	names := slices.Sorted(maps.Keys(handlers))
	for _, g := range new(config.Options).Knobs() {
		names = append(names, g.Name)
	}
	slices.Sort(names)
	return names
}
