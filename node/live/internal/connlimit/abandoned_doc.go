package connlimit

// The code in abandoned*.go finds the requests that their clients gave up before the node could read them.
//
// The kernel goes on taking requests while a process is frozen. Their clients time out, repeat them at another node
// and go on. If the thawed node ran them, a key would read 1, 2, 3, 2, or a seek would undo a later one. A server
// learns of a cancellation only after it has read the request, which by then has started. So it must check first:
//
//   - A client of HTTP/1, Kafka or net/callnet closes the connection, which [HungUp] sees behind unread data.
//   - A client of HTTP/2 resets the stream with a frame that can lie behind many other requests.
//     [Pauses] holds requests back until the server has had time to read those frames.
//
// A request that has started, or whose cancellation has not arrived, can still take effect.
