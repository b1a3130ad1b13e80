package checker

func init() {
	early := func(shared bool) func() *book {
		return func() *book {
			b := work(false)
			b.h.Ops[1].Create.Shared = shared
			b.give(span{1000, 1010}, "m1", 1, 0, 1, 1)
			b.op(span{1020, 1030}, Op{Nack: &Nack{Subscription: "t/s", Member: "m1", Generation: 1, Delivery: 1, Delay: 500}})
			b.give(span{1500, 1510}, "m1", 2, 0, 1, 2)
			return b
		}
	}
	planted = append(planted, []struct {
		verdict string
		name    string
		make    func() *book
	}{
		{RedeliveredEarly, "shared mode", early(true)},
		{RedeliveredEarly, "ordered mode", early(false)},
		{NotIsolated, "two last attempts in one response", func() *book {
			b := work(false)
			b.h.Ops[1].Create.Isolates = true
			b.give(span{1000, 1010}, "m1", 1, 0, 2, 3)
			return b
		}},
	}...)
}
