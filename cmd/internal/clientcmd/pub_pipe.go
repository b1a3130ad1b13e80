package clientcmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// maxUntakenBytes exceeds the longest line in any format, so only an endless run of blank lines reaches it.
const maxUntakenBytes = 256 << 20

// inputPipe reads input that cannot be read again. It keeps each byte until the byte's line is taken.
type inputPipe struct {
	file *os.File
	fd   int32
	// hasLines is false if all input is one message.
	hasLines bool
	// mayBeUTF16 is set for the formats that decode text.
	mayBeUTF16 bool

	mu       sync.Mutex
	untaken  []byte
	taken    int    // the last line that was taken
	bom      []byte // of UTF-16; it is known once a line is taken
	isAtEnd  bool
	isDone   bool   // no more is to be read
	copyName string // names the file that gets all input instead, if any
}

// openInputPipe returns nil unless in is a pipe or a socket.
func openInputPipe(in io.Reader, format string) *inputPipe {
	file, isFile := in.(*os.File)
	if !isFile {
		return nil
	}
	info, err := file.Stat()
	if err != nil || info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) == 0 {
		return nil
	}
	return &inputPipe{file: file, fd: int32(file.Fd()), hasLines: format != "binary",
		mayBeUTF16: format == "lines" || format == "jsonl"}
}

// Read waits without reading. A blocked read would take input from the pipe after stop has returned.
func (p *inputPipe) Read(into []byte) (int, error) {
	for {
		ready, err := unix.Poll([]unix.PollFd{{Fd: p.fd, Events: unix.POLLIN}}, pipePollMillis)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return 0, &fs.PathError{Op: "poll", Path: p.file.Name(), Err: err}
		}
		if n, err := p.readIf(ready > 0, into); n > 0 || err != nil || len(into) == 0 {
			return n, err
		}
	}
}

func (p *inputPipe) readIf(isReady bool, into []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.isDone:
		return 0, cli.ErrInterrupted
	case len(p.untaken) > maxUntakenBytes:
		return 0, fmt.Errorf("the input has no message in %s", cli.Size(maxUntakenBytes))
	case !isReady:
		return 0, nil
	}
	n, err := p.file.Read(into)
	if p.copyName == "" {
		p.untaken = append(p.untaken, into[:n]...)
	}
	p.isAtEnd = errors.Is(err, io.EOF)
	return n, err
}

// copyTo says that the caller writes all input to a file, including what it has read so far.
func (p *inputPipe) copyTo(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.copyName = name
	p.untaken = nil
}

// take returns the bytes of a line as they were read, and drops the lines before it. Lines ascend.
func (p *inputPipe) take(line int) (raw []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.hasLines {
		raw, p.untaken = p.untaken, nil
		return raw
	}
	p.cutBOM()
	for ; p.taken < line; p.taken++ {
		end, _ := p.lineEnd(p.untaken)
		raw, p.untaken = p.untaken[:end], p.untaken[end:]
	}
	return bytes.Clone(raw) // a line that waits must not hold on to its neighbors
}

func (p *inputPipe) cutBOM() {
	isUTF16 := bytes.HasPrefix(p.untaken, []byte("\xff\xfe")) || bytes.HasPrefix(p.untaken, []byte("\xfe\xff"))
	if p.mayBeUTF16 && p.taken == 0 && p.bom == nil && isUTF16 {
		p.bom, p.untaken = bytes.Clone(p.untaken[:2]), p.untaken[2:]
	}
}

// lineEnd returns the length of the first line with its LF, or that of data if there is none.
func (p *inputPipe) lineEnd(data []byte) (end int, hasLF bool) {
	lf := []byte("\n")
	switch string(p.bom) {
	case "\xff\xfe":
		lf = []byte("\n\x00")
	case "\xfe\xff":
		lf = []byte("\x00\n")
	}
	for from := 0; ; {
		i := bytes.Index(data[from:], lf)
		if i < 0 {
			return len(data), false
		}
		if at := from + i; at%len(lf) == 0 {
			return at + len(lf), true
		}
		from += i + 1
	}
}

// stop ends the reading, and returns the name that was passed to copyTo, or "".
func (p *inputPipe) stop() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isDone = true
	return p.copyName
}

// rest returns the input that was not taken. The remainder of a fragment is still in the pipe.
func (p *inputPipe) rest() (lines, fragment []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cutBOM()
	if p.isAtEnd {
		return p.untaken, nil
	}
	whole := 0
	for p.hasLines {
		end, hasLF := p.lineEnd(p.untaken[whole:])
		if !hasLF {
			break
		}
		whole += end
	}
	return p.untaken[:whole], p.untaken[whole:]
}

// save follows stop. It writes the unstored lines and all later input to files, and returns lines for pub's error.
func (p *inputPipe) save(unstored [][]byte) string {
	lines, fragment := p.rest()
	if len(lines) > 0 {
		unstored = append(unstored, lines)
	}
	advice := ""
	if len(unstored) > 0 {
		advice += saveInput("the input that was read but is not known to be stored", append([][]byte{p.bom}, unstored...))
	}
	// Published with the others, it would be a truncated message.
	if len(fragment) > 0 {
		advice += saveInput("the start of a message that was not read to its end", [][]byte{p.bom, fragment})
	}
	if !p.isAtEnd {
		advice += "\n  any later input was not read"
	}
	return advice
}

// saveInput writes a file that only the user can read, and returns a line for pub's error.
func saveInput(what string, parts [][]byte) string {
	f, err := os.CreateTemp("", "tapedeck-pub-")
	if err == nil {
		_, err = f.Write(bytes.Join(parts, nil))
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		return fmt.Sprintf("\n  %s is LOST, because it cannot be saved: %v", what, err)
	}
	return fmt.Sprintf("\n  %s is saved in %s", what, f.Name())
}
