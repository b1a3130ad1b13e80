package apply

// The code in yamlfile*.go parses the YAML files of the command line into syntax trees, and locates their mistakes.
//
// Callers take values from the nodes as they were typed, so the rules for types, in which YAML 1.1 and 1.2 differ,
// do not apply.
