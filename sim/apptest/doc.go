// Package apptest tests an application against a Tapedeck cluster that fails.
//
// [Run] starts production nodes inside a [testing/synctest] bubble, on an in-memory network
// and simulated disks. The test uses ordinary clients, and time is virtual. Faults come from
// the seed ([Cluster.StartFaults]) or from the test ([Cluster.Crash] and others). At the end,
// the checker verifies the history of all requests against the broker's guarantees.
//
// This test checks that a consumer ships every order, although nodes and the consumer crash:
//
//	func TestShipping(t *testing.T) {
//		apptest.Run(t, apptest.Options{}, func(t *testing.T, c *apptest.Cluster) {
//			var shipped sync.Map // survives application crashes, like a database
//			c.CreateTopic("orders", 1, "ship")
//			c.Go(func(ctx context.Context, cl *client.Client) error {
//				s, err := cl.Subscribe(ctx, "orders/ship")
//				if err != nil {
//					return err
//				}
//				return s.Run(ctx, func(_ context.Context, m *client.Message) error {
//					shipped.Store(string(m.Payload), true)
//					return nil
//				})
//			})
//			c.StartFaults(apptest.NodeCrash, apptest.LostAcks, apptest.AppCrash)
//			for i := range 20 {
//				c.Publish("orders", "", fmt.Sprint(i))
//				time.Sleep(time.Second) // virtual time
//			}
//			c.AwaitAcked("orders/ship")
//			for i := range 20 {
//				if _, ok := shipped.Load(fmt.Sprint(i)); !ok {
//					t.Errorf("order %d was not shipped", i)
//				}
//			}
//		})
//	}
//
// [Cluster.Start] runs a named program. Its [Process] provides a database handle, an HTTP client, a listener and
// crash points, so that faults also strike before and after its commits and calls.
//
// Under go test, a seed fixes only the faults, so a failing seed may pass next time. The command
// tapedeck-sim test runs the same tests with a seeded order of goroutines. It replays a failure
// exactly, and shrinks it to a fault file that can be committed in the directory testdata.
//
// With [Options.Kafka], the application can use a Kafka client; see [KafkaBrokers]. The faults and
// [Cluster.Explain] treat a consumer group like a subscription, and [Cluster.AwaitCommitted] waits for it.
//
// The rules of synctest apply to the test and the application:
//   - Virtual time advances only while every goroutine waits for a channel, timer, WaitGroup
//     or Cond. Waiting for a real socket stops the clock. Under go test, so does waiting for a
//     sync.Mutex: do not hold a contended mutex across a client call, a statement, an HTTP call or a sleep.
//   - All goroutines must end with the test. Close producers, and run consumers with
//     [Cluster.Start], [Cluster.Go] or [Cluster.Context].
//   - The test cannot call t.Run or t.Parallel.
//
// # Kills and scheduling
//
// Under "tapedeck-sim test", a kill stops all goroutines of the program. None of their error paths or deferred calls
// run, and their mutexes are unlocked. That command runs tests in UTC, and switches goroutines only at locks, channel
// operations and waits.
//
// Plain "go test" cannot stop goroutines. There, a killed program has no effect on the cluster, its databases or
// other services, and stops at its next commit, HTTP call or crash point. Until then, it can still change variables,
// such as a fake in memory.
//
// A database runs one transaction or write at a time, and statements of different programs interleave between those.
package apptest
