// Package shop is an application that can be given one of five typical bugs. It charges for each
// order, counts the revenue, announces the shipment, and records the order's payment.
package shop

import (
	"context"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/client"
)

// The bugs.
const (
	MemoryDedup = "memory-dedup" // only the process remembers which orders it has counted
	EarlyAck    = "early-ack"    // an order is acked before its shipment is published
	Charge      = "charge"       // a charge has no idempotency key
	LostUpdate  = "lost-update"  // two handlers read and write the revenue without a transaction
	KeyOrder    = "key-order"    // a payment is dropped if its order, which has another key, is not there yet
)

const price = 10

// Shop is the state that survives crashes: a database and a payment provider.
type Shop struct {
	Bug string

	mu      sync.Mutex
	Charges map[string]int
	Orders  map[string]int // how often each was counted
	Paid    map[string]bool
	Shipped map[string]bool
	Revenue int
}

// New returns an empty shop.
func New(bug string) *Shop {
	return &Shop{Bug: bug, Charges: map[string]int{}, Orders: map[string]int{}, Paid: map[string]bool{},
		Shipped: map[string]bool{}}
}

// Transaction runs f atomically.
func (s *Shop) Transaction(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// Fulfill consumes the topic orders, whose messages are orders and their payments.
func (s *Shop) Fulfill(ctx context.Context, c *client.Client) error {
	shipments, err := c.NewProducer(ctx, "shipments")
	if err != nil {
		return err
	}
	defer func() { _ = shipments.Close(ctx) }()
	orders, err := c.Subscribe(ctx, "orders/shop", client.WithConcurrency(4))
	if err != nil {
		return err
	}
	var seen sync.Map
	return orders.Run(ctx, func(ctx context.Context, m *client.Message) error {
		id := string(m.Payload)
		if string(m.Key) == "payment" {
			s.Transaction(func() { s.Paid[id] = s.Bug != KeyOrder || s.Orders[id] > 0 })
			return nil
		}
		s.count(id, &seen)
		s.Transaction(func() {
			if s.Charges[id] == 0 || s.Bug == Charge {
				s.Charges[id]++
			}
		})
		if s.Bug == EarlyAck {
			m.Ack()
		}
		time.Sleep(5 * time.Millisecond)
		_, err := shipments.Publish(ctx, &client.Message{Payload: m.Payload})
		return err
	})
}

// count adds an order to the revenue, once.
func (s *Shop) count(id string, seen *sync.Map) {
	_, known := seen.LoadOrStore(id, true)
	var revenue int
	s.Transaction(func() {
		if s.Bug != MemoryDedup {
			known = s.Orders[id] > 0
		}
		if known {
			return
		}
		s.Orders[id]++
		if revenue = s.Revenue + price; s.Bug != LostUpdate {
			s.Revenue = revenue
		}
	})
	if s.Bug == LostUpdate && !known {
		s.Transaction(func() { s.Revenue = revenue })
	}
}

// Ship consumes the topic shipments.
func (s *Shop) Ship(ctx context.Context, c *client.Client) error {
	shipments, err := c.Subscribe(ctx, "shipments/warehouse")
	if err != nil {
		return err
	}
	return shipments.Run(ctx, func(_ context.Context, m *client.Message) error {
		s.Transaction(func() { s.Shipped[string(m.Payload)] = true })
		return nil
	})
}
