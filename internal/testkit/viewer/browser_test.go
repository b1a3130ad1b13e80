package viewer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim"
)

// chromium finds a browser. Without one the test is skipped, but not in CI.
func chromium(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	if os.Getenv("CI") == "true" {
		t.Fatal("no chromium is installed, and CI must not skip this test: run make setup as root")
	}
	t.Skip("no chromium is installed: run make setup as root to have it")
	return ""
}

// browser drives one page over a pipe, without any network: commands on the one
// end, answers and what happens on the other, each ended by a zero byte.
type browser struct {
	t       *testing.T
	in      *os.File
	out     *bufio.Reader
	session string
	id      int
	// requests and complaints of the page so far.
	requests, complaints []string
}

type reply struct {
	ID     int
	Method string
	Params json.RawMessage
	Result json.RawMessage
	Error  *struct{ Message string }
}

func startBrowser(t *testing.T) *browser {
	path := chromium(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	profile, err := os.MkdirTemp("", "tapedeck-browser-")
	if err != nil {
		t.Fatal(err)
	}
	theirIn, in, err1 := os.Pipe()
	out, theirOut, err2 := os.Pipe()
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}
	cmd := exec.CommandContext(ctx, path, "--headless", "--no-sandbox", "--disable-gpu", "--disable-quic",
		"--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--disable-dev-shm-usage", "--remote-debugging-pipe", "--window-size=1280,900", "--user-data-dir="+profile)
	cmd.ExtraFiles = []*os.File{theirIn, theirOut} // its files 3 and 4
	cmd.WaitDelay = 10 * time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = theirIn.Close(), theirOut.Close()
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait()
		_, _ = in.Close(), out.Close()
		_ = os.RemoveAll(profile) // its helpers may outlive it a moment and still write there
	})
	b := &browser{t: t, in: in, out: bufio.NewReader(out)}
	var target struct{ TargetID string }
	b.call("Target.createTarget", map[string]any{"url": "about:blank"}, &target)
	var attached struct{ SessionID string }
	b.call("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	b.session = attached.SessionID
	for _, domain := range []string{"Page", "Network", "Runtime", "Log"} {
		b.call(domain+".enable", map[string]any{}, nil)
	}
	return b
}

// read takes one message, and notes what the page asked of the network or complained of.
func (b *browser) read() reply {
	raw, err := b.out.ReadBytes(0)
	if err != nil {
		b.t.Fatalf("the browser ended: %v", err)
	}
	var r reply
	if err := json.Unmarshal(bytes.TrimSuffix(raw, []byte{0}), &r); err != nil {
		b.t.Fatalf("%s: %v", raw, err)
	}
	switch r.Method {
	case "Network.requestWillBeSent":
		var p struct{ Request struct{ URL string } }
		_ = json.Unmarshal(r.Params, &p)
		b.requests = append(b.requests, p.Request.URL)
	case "Network.webSocketCreated", "Runtime.exceptionThrown", "Log.entryAdded":
		b.complaints = append(b.complaints, r.Method+" "+string(r.Params))
	}
	return r
}

func (b *browser) call(method string, params map[string]any, result any) {
	b.t.Helper()
	b.id++
	m := map[string]any{"id": b.id, "method": method, "params": params}
	if b.session != "" {
		m["sessionId"] = b.session
	}
	raw, err := json.Marshal(m)
	if err != nil {
		b.t.Fatal(err)
	}
	if _, err := b.in.Write(append(raw, 0)); err != nil {
		b.t.Fatal(err)
	}
	for {
		r := b.read()
		if r.ID != b.id {
			continue
		}
		if r.Error != nil {
			b.t.Fatalf("%s: %s", method, r.Error.Message)
		}
		if result != nil {
			if err := json.Unmarshal(r.Result, result); err != nil {
				b.t.Fatalf("%s: %s: %v", method, r.Result, err)
			}
		}
		return
	}
}

// eval runs an expression in the page.
func (b *browser) eval(expression string, into any) {
	b.t.Helper()
	var r struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails json.RawMessage
	}
	b.call("Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true}, &r)
	if r.ExceptionDetails != nil {
		b.t.Fatalf("%s: %s", expression, r.ExceptionDetails)
	}
	if into != nil {
		if err := json.Unmarshal(r.Result.Value, into); err != nil {
			b.t.Fatalf("%s: %s: %v", expression, r.Result.Value, err)
		}
	}
}

// open loads a page and waits until it has drawn itself.
func (b *browser) open(r Run) {
	b.t.Helper()
	file := filepath.Join(b.t.TempDir(), "run.html")
	var text bytes.Buffer
	if err := Write(&text, r); err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(file, text.Bytes(), 0o644); err != nil {
		b.t.Fatal(err)
	}
	b.call("Page.navigate", map[string]any{"url": "file://" + file}, nil)
	for b.read().Method != "Page.loadEventFired" {
	}
	b.frame()
	if len(b.complaints) > 0 {
		b.t.Fatalf("the page complains: %s", b.complaints)
	}
}

// frame waits until what was asked for is drawn.
func (b *browser) frame() {
	b.t.Helper()
	b.eval("new Promise(r => setTimeout(() => requestAnimationFrame(() => setTimeout(r, 0)), 0))", nil)
}

// click presses and releases where an event is drawn, and returns the details then shown.
func (b *browser) click(which string) (details string) {
	b.t.Helper()
	var at struct{ X, Y float64 }
	b.eval("(() => { const e = tapedeck.events.find("+which+"); tapedeck.view.from = Math.max(e.at - 2e6, 0);"+
		" tapedeck.view.to = e.at + 4e6; tapedeck.drawNow(); return tapedeck.place(e.id) })()", &at)
	for _, kind := range []string{"mousePressed", "mouseReleased"} {
		b.call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": at.X, "y": at.Y, "button": "left",
			"clickCount": 1}, nil)
	}
	b.frame()
	b.eval("document.getElementById('details').textContent", &details)
	return details
}

func TestAPageInABrowser(t *testing.T) {
	b := startBrowser(t)
	o := sim.Light(12 * time.Second) // few things happen at a place: what is clicked on is what is there
	film := &sim.Film{}
	r := sim.Watch(o, sim.View{Film: film})
	b.open(Run{Title: "seed 3 </script><script>hurt()</script>", Options: o.String(), Film: film, Exit: r.Exit,
		Why: r.Why, Report: r.Report, History: r.History})
	var legend string
	b.eval("document.getElementById('legend').textContent", &legend)
	if !strings.Contains(legend, "election") || !strings.Contains(legend, film.Groups[0]) {
		t.Errorf("the legend is %q", legend)
	}
	if got := b.click("e => e.type == 'packet' && e.at > 5e9"); strings.Contains(got, "packet") {
		t.Errorf("packets are visible at first: %q", got)
	}
	b.eval("document.querySelector('[name=packet]').click()", nil)
	for which, want := range map[string]string{
		"e => e.type == 'mark' && e.kind == 'start' && e.at > 2e6":          "boot 1",
		"e => e.type == 'packet' && !e.lost && e.at > 5e9":                  "packet",
		"e => e.type == 'call' && e.kind == 'publish' && e.outcome == 'ok'": "outcome   ok",
		"e => e.type == 'lead'": " in term ",
		"e => e.type == 'call' && e.kind == 'pull' && e.to > e.at && e.at > 0": "call pull",
	} {
		if got := b.click(which); !strings.Contains(got, want) {
			t.Errorf("a click on %s shows %q, want %q", which, got, want)
		}
	}
	var state string
	b.eval("document.getElementById('scrub').value = 95000; document.getElementById('scrub').oninput();"+
		"tapedeck.drawNow(); document.getElementById('state').textContent", &state)
	if !strings.Contains(state, "leads ") || !strings.Contains(state, "high watermark") ||
		!strings.Contains(state, "cursor") {
		t.Errorf("the state at a moment is %q", state)
	}
	var drawn bool
	b.eval("[...document.querySelectorAll('canvas')].every(c => c.getContext('2d')"+
		".getImageData(0, 0, c.width, c.height).data.some(v => v))", &drawn)
	if !drawn {
		t.Error("a canvas is empty")
	}
	if len(b.requests) != 1 || !strings.HasPrefix(b.requests[0], "file://") || len(b.complaints) > 0 {
		t.Errorf("the page requested %q; complaints %q", b.requests, b.complaints)
	}
}

func TestAFailureIsShownInABrowser(t *testing.T) {
	b := startBrowser(t)
	why := "one leader per term at 1.000000s: n1: <b>two</b>"
	film := &sim.Film{}
	sim.Watch(sim.Light(8*time.Second), sim.View{Film: film})
	b.open(Run{Title: "red", Film: film, Exit: sim.SafetyBroken, Why: why,
		Broken: &sim.Violation{Invariant: "one leader per term", Detail: "n1: <b>two</b>", At: time.Second}})
	var shown struct {
		Text, Class string
		Bold        int
	}
	b.eval("({text: document.getElementById('verdict').textContent, class: document.getElementById('verdict').className,"+
		"bold: document.querySelectorAll('#verdict b').length})", &shown)
	if !strings.Contains(shown.Text, why) || shown.Class != "failed" || shown.Bold != 0 {
		t.Errorf("the verdict is shown as %+v", shown)
	}
	var view struct{ From, To, At time.Duration }
	if b.eval("tapedeck.view", &view); view.At != time.Second || view.From > view.At || view.To > film.End/2 {
		t.Errorf("the page opens at %+v of %v, not at the violation", view, film.End)
	}
	b.eval("tapedeck.choose(null)", nil)
	if got := b.click("e => e.type == 'verdict'"); !strings.Contains(got, why) {
		t.Errorf("a click on the verdict shows %q", got)
	}
}

// A long run's page stays small, and says what is left out.
func TestALongRunsPageStillOpens(t *testing.T) {
	b := startBrowser(t)
	film := &sim.Film{}
	sim.Watch(sim.Light(time.Second), sim.View{Film: film})
	for i := range 1_000_000 {
		at := time.Duration(i) * film.End / 1_000_000
		film.Bars.Add(at, i%100 == 0)
		film.Packets.Add(sim.Packet{Sent: at, Got: at + time.Millisecond, To: 1, Kind: "raft",
			Text: fmt.Sprintf("packet %d", i)}, sim.FilmPackets)
	}
	b.open(Run{Title: "long", Film: film})
	var got struct {
		Left    string
		Packets int
	}
	b.eval("({left: document.getElementById('left').textContent,"+
		"packets: tapedeck.events.filter(e => e.type == 'packet').length})", &got)
	if got.Packets < 10_000 || got.Packets > 60_000 || !strings.Contains(got.Left, "other packets") {
		t.Errorf("of a million packets the page holds %d and says %q", got.Packets, got.Left)
	}
}
