// Package life judges the table of ordinary life, which package handlertest measures.
//
// Judge turns the history of one cell into its figures, and Compare holds a table against those of other systems.
// Neither knows which client or broker has run. All times of a history are on one clock.
//
// # Running it
//
// `make life` runs eight clients with their default settings through seven events on three nodes, with jobs of 200 ms
// and of 12 seconds. Every subscription keeps the order of its keys and has five attempts. Share consumers acknowledge
// explicitly, so that they can release a bad record. Of these variables, the first three are regular expressions:
//
//	CLIENT     go, ts, google-go, google-python, google-node, and the share consumers java, franz-go and librdkafka
//	EVENT      deploy, kill, scale (one worker to ten and back), resubscribe (inside the process),
//	           nodes (a rolling restart), pause (of the subscription), bad (a burst)
//	JOBS       short, long
//	SYSTEM     another binary, such as bin/tapedeck-v7, or kafka, which has no order and no pause
//	TABLE      the file for the results (default: bin/life.json); TABLE.logs gets the timelines and the nodes' logs
//	BASELINES  the tables to compare with (default: those of 0.6.0, 0.5.0 and Kafka 4.4 in ../testdata/life)
//	SEED       fixes the traffic but not which worker gets a message, so a wait can differ between runs by a whole job
//	AGAIN=1    adds a run to the cells that were worse
//
// # Verdict
//
// A cell is a client, an event and a job length. It has four figures: the longest time for which a message could have
// run beside a worker with a free handler, the repeated calls, the violations of order, and the dead letters that no
// handler saw.
//
// The test fails on a violation, on a message that never finishes, or on a figure that is worse than a baseline's by
// both 20% and 2 seconds. Repeated calls are compared by their total duration. A wait or a number of repeats fails only
// if each run is worse than all runs of a baseline's system. Cells in which 0.5.0 broke the order are no baselines.
package life
