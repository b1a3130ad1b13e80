package call

// The code in settings*.go declares each setting of topics and subscriptions once.
//
// From a setting's row follow its validation, its update, its comparison when a creation is repeated,
// its encoding in calls and in the catalog, and its cluster version gate.
//
// The metadata group uses the rows in Apply, so a released row never changes: replicas of two releases
// would diverge. To accept new values of a released setting, see featureOf in core/meta.
