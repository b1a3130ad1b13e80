package meta

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Each process draws a name of its own: their number has no end, and a cluster must take
// new ones for as long as it lives.
func TestProducersNamesNeverRunOut(t *testing.T) {
	s := &state{}
	s.reindex()
	open := func(name string) call.ProducerOpened {
		t.Helper()
		r, err := s.openProducer(&call.OpenProducer{Name: name})
		if err != nil {
			t.Fatal(err)
		}
		return *r.(*call.ProducerOpened)
	}
	for range 2 {
		open("billing")
	}
	last := model.ProducerID(1)
	for round := range 5 {
		for i := range 100 {
			p := open(fmt.Sprint("go-", round, "-", i))
			if p.ID != last+1 || p.Epoch != 1 {
				t.Fatalf("name %d: %+v after id %d", i, p, last)
			}
			last = p.ID
		}
		s.forgetProducers(60)
	}
	if s.producers.entries != 1+1+5*40 { // what is forgotten lies together
		t.Fatalf("%d entries are kept", s.producers.entries)
	}
	again := &state{}
	if err := wire.Decode(wire.Encode(s), again); err != nil {
		t.Fatal(err)
	}
	again.reindex()
	for _, s := range []*state{s, again} {
		const any = 1<<64 - 1
		for id, want := range map[model.ProducerID]model.Epoch{1: 2, 2: any, 301: any, 302: 1, last: 1, last + 1: 0} {
			if e, ok := s.Producer(id); e != want || ok != (want > 0) {
				t.Errorf("producer %d: epoch %d, %v; want %d", id, e, ok, want)
			}
		}
	}
	s.forgetProducers(200)
	if p := open("billing"); p != (call.ProducerOpened{ID: 1, Epoch: 3}) {
		t.Errorf("a name that is opened again and again was forgotten: %+v", p)
	}
	s.producers = producerList{}
	for range maxProducers {
		s.producers.skip(1)
	}
	if p := open("one more"); p != (call.ProducerOpened{ID: maxProducers + 1, Epoch: 1}) {
		t.Errorf("%+v", p)
	}
}

func TestKindOfName(t *testing.T) {
	for name, want := range map[string]nameKind{
		"go-0123456789abcdef": randomName, "js-0123456789abcdef@billing": randomName,
		"go-0123456789abcde": chosenName, "go-0123456789abcdeg": chosenName, "py-0123456789abcdef": chosenName,
		"leader": chosenName, "go-": chosenName,
	} {
		if got := kindOfName(name); got != want {
			t.Errorf("%q is of kind %d", name, got)
		}
	}
}

// The model is a plain list. The limit spans several chunks, and the replica is restored now and then.
func TestNamesAreForgottenInOrder(t *testing.T) {
	const limit = 3 * chunkEntries
	s := &state{clusterVersion: compat.V7, names: nameLimits{most: limit}}
	var want []producer
	last := model.ProducerID(0)
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 4 * limit {
		if step%1000 == 999 {
			pieces := wire.EncodeShared(nil, s)
			s = &state{names: s.names}
			if err := wire.Decode(pieces.Join(), s); err != nil {
				t.Fatal(err)
			}
			if got := slices.Collect(s.producers.all()); !slices.Equal(got, want) {
				t.Fatalf("step %d: the catalog has other names than the model", step)
			}
		}
		if step%100 == 0 {
			s.encode() // fills the chunks' bytes
		}
		if len(want) > 0 && random.IntN(4) == 0 {
			p := &want[random.IntN(len(want))]
			p.used = last + 1
			if random.IntN(2) == 0 {
				s.renewProducer(&call.RenewProducer{ID: p.id})
			} else {
				p.epoch++
				mustOpen(t, s, *p)
			}
			continue
		}
		if len(want) == limit {
			first := slices.MinFunc(want, func(a, b producer) int {
				return cmp.Or(cmp.Compare(kindOfName(a.name), kindOfName(b.name)), cmp.Compare(a.used, b.used))
			})
			want = slices.DeleteFunc(want, func(p producer) bool { return p.id == first.id })
		}
		last++
		prefix := []string{"go", "pod"}[random.IntN(2)]
		want = append(want, producer{name: fmt.Sprintf("%s-%016x", prefix, last), epoch: 1, id: last, used: last})
		mustOpen(t, s, want[len(want)-1])
	}
	if s.names.forgotten[randomName] == 0 || s.names.forgotten[chosenName] == 0 {
		t.Errorf("forgotten names: %v", s.names.forgotten)
	}
}

func mustOpen(t *testing.T, s *state, want producer) {
	t.Helper()
	got, err := s.openProducer(&call.OpenProducer{Name: want.name})
	if err != nil || *got.(*call.ProducerOpened) != (call.ProducerOpened{ID: want.id, Epoch: want.epoch}) {
		t.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestAnAnonymousProducerRenewsItsIssuer(t *testing.T) {
	s := &state{clusterVersion: compat.Floor, names: nameLimits{most: 100}}
	id, _ := model.AnonymousProducer(1, 1)
	for i := range model.ProducerID(11) {
		if _, isDue := s.ProducerToRenew(id); isDue {
			t.Fatalf("due after %d names", i)
		}
		mustOpen(t, s, producer{name: fmt.Sprint("p", i), id: i + 1, epoch: 1})
	}
	if issuer, isDue := s.ProducerToRenew(id); !isDue || issuer != 1 {
		t.Errorf("issuer %d, due %v", issuer, isDue)
	}
}
