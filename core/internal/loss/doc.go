// Package loss finds the messages that retention deletes before a subscription or a consumer group has handled them.
//
// Coordinators know the cursors and partitions know the log starts, so a partition's leader announces each new log
// start to all coordinators (core/partition/announcer.go). An idle cluster sends nothing.
//
//	partition's leader                    coordinator's leader
//	applies a trim
//	AnnounceLogStart  ----------------->  proposes the start for the topic's subscriptions and groups
//	                                      applies it: the unacknowledged messages below it are counted
//	                  <-----------------  Done
//
// The leader repeats the call until it succeeds, and a new leader announces its start again. A coordinator counts
// only the offsets between the last start that it has recorded and the new one, so a repetition counts nothing.
package loss
