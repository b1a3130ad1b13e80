# shellcheck shell=sh
# The tests that make test skips and make test-integration runs, as alternatives of a regular expression.
# They have no build tag, so a plain go test runs them too.

alternatives() { echo "$*" | tr ' ' '|'; }

# These only compute, and have no deadline in real time.
slow_computing=$(alternatives \
	TestASeedIsTheSameRunAsInTheLibrary TestAScenarioReplaysOnARealEngine TestSeedsOnEnginesThatWriteFiles \
	TestATapeIsARun TestDeterminism TestShrinkingKeepsTheFinding TestStrikesSpellARunOut \
	TestContracts TestCPULimit TestEveryFieldIsDrawn TestEveryFlip TestScenarios \
	TestDirectoriesUpgrade TestOtherDirectoriesOpen TestEveryEntryPointFollowsThePolicy TestABacklogCrossesAnyLinkOnce \
	TestAFilmChangesNothing TestEachFaultHasAnEffect TestEngine TestSeeds TestSeededWorkloads \
	TestTheModelRejectsFalseHistories TestRaise)

# These start a browser, or wait for processes and timeouts.
slow_processes=$(alternatives \
	TestAFailureIsShownInABrowser TestALongRunsPageStillOpens TestAPageInABrowser TestAPageInABrowserPublishesAndPulls \
	TestAnIncompleteAnswerIsPrintedAndFails TestAnUpdateThatChangesNothingSaysSo TestANodeIsNotAskedAboutItself \
	TestCommandsAboutMembers TestCommandsAnswerAnOperator TestCommandsExplainTheTimesThatTheyRead \
	TestCommandsOfAPersonsFirstHour TestGoClientExample TestManualExamples TestReadingACompactedTopic \
	TestDevServesKafka TestRebalanceCommands TestThrottledProducersLeaveMemoryForOtherPrincipals \
	TestPubSubAndTailFollowTheRetryPolicy TestAShareGroupThatStartsDuringAnOutageSkipsNothing)

slow_tests="$slow_computing|$slow_processes"

# make test skips these packages as a whole, because they take long to compile and run.
# Tests of the test tools and benchmarks:
slow_packages='./bench/... ./internal/testkit/... ./sim/internal/contract ./tools/chaos/... ./tools/handlertest/...
	./tools/apicheck ./tools/lint'
# Tests that run whole clusters:
slow_packages="$slow_packages ./cmd/internal/apply ./node/live/pubsub ./node/live/internal/authtest
	./node/live/internal/metrics ./node/live/internal/kafkaapi ./node/live/internal/pusher ./sim/apptest"

# The tests with the build tag integration that only compute.
integration_computing="TestIntegration($(alternatives \
	BalancingSettles ChangeCosts ExampleModule FiveNodes LargeCatalog MacOS NewNodesEvenOutTheSharesWithFewBytes \
	AgingByAYear AgingByTenTimesTheChurn RaiseOfEveryCluster TenIdleMinutes Wasm))"
