// Package churn is the everyday life of a busy cluster: deploys, and short-lived clients of all three protocols. The
// aging test runs it in virtual time.
//
// Every client has its own connections, and a new name for everything that it creates. The clients run one after the
// other, so a node should keep the same state after each cycle of them.
//
// The work is checked. Five lasting consumers read the topic of orders, and each must get every order that was
// acknowledged to a publisher. The other clients check their own messages.
//
// The caller's duties:
//
//  1. Give Start a cluster with TLS, authentication, a Kafka listener and the Pub/Sub API.
//  2. Call the methods of Load from one goroutine, and stop nodes only between the calls.
//  3. Complete a cycle of clients within the retention time.
package churn
