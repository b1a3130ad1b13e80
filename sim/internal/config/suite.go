package config

// Suite is a part of a seed that can be swept on its own.
type Suite string

// The suites. Each but SuiteFaults starts clusters of its own, with the settings of the seed's fault run.
const (
	SuiteFaults    Suite = "faults"
	SuiteModel     Suite = "model"
	SuiteProgress  Suite = "progress"
	SuiteContracts Suite = "contracts"
	// AllSuites runs them in this order, each exactly as it runs alone.
	AllSuites Suite = "all"
)

// ContractPeriod is a multiple of the intervals at which the contracts take turns.
const ContractPeriod = 120

// In returns the options that run a suite of the seed in place of its fault run.
func (o Options) In(suite Suite) Options {
	has := func(s Suite) bool { return suite == s || suite == AllSuites }
	if !has(SuiteFaults) {
		o.Safety = 0
	}
	if has(SuiteModel) {
		o.Load.Model = 1
	}
	if has(SuiteProgress) {
		o.Load.Progress = 1
	}
	if has(SuiteContracts) {
		o.Load.Contract = 1 + int(o.Seed%ContractPeriod)
	}
	return o
}

// HasFaultRun is false if the options select only other suites.
func (o *Options) HasFaultRun() bool {
	selectsOthers := o.Load.Model > 0 || o.Load.Progress > 0 || o.Load.Contract > 0
	return o.Safety > 0 || !selectsOthers
}
