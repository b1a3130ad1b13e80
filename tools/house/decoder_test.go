package house

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// nodePackages are the prefixes of the packages that run in a node.
var nodePackages = []string{
	"core", "node", "core/kafka/", "node/live/pubsub", "core/push", "cmd/internal/nodecmd",
}

// decoderBypasses maps each name that goes around a node's decoder to the files that may use it.
var decoderBypasses = map[string][]string{
	"kafkacodec.Unpack":       {"node/live/internal/admission/decoder_decompress.go"},
	"zstd.NewReader":          {"node/live/internal/admission/decoder_decompress.go"},
	"s2.Decode":               {"node/live/internal/admission/decoder_decompress.go"},
	"kafkacodec.Decompressor": {"node/live/internal/kafkaapi/publisher.go"}, // a request, with a budget of its own
	"decoder.New":             {"node/live/internal/admission/control.go"},
	"decoder.Uncached":        {"node/live/adapter.go"},
	"live.DecodeBatch":        {},
	"live.NewSlicer":          {"cmd/internal/nodecmd/export.go", "cmd/internal/nodecmd/export_chunks.go"}, // offline
	// These hold a slot while they decode.
	"Decoder.Unpack": {"node/live/node.go", "node/live/adapter.go", "node/live/internal/services/encode.go",
		"node/live/internal/kafkaapi/read.go", "node/live/internal/kafkaapi/share_fetch.go",
		"node/live/internal/pusher/runner.go"},
	// It builds all messages of a batch. Package session runs in clients.
	"View.Messages": {"core/batch/message.go", "core/batch/slice.go", "internal/session/track.go", "node/live/adapter.go"},
}

// usedName returns the last two parts of a selector, or View.Messages for a call that looks like that method.
func usedName(n ast.Node) string {
	switch n := n.(type) {
	case *ast.CallExpr:
		method, ok := n.Fun.(*ast.SelectorExpr)
		if ok && ((method.Sel.Name == "Messages" && len(n.Args) == 1) || method.Sel.Name == "MessagesInto") {
			return "View.Messages"
		}
	case *ast.SelectorExpr:
		switch x := n.X.(type) {
		case *ast.Ident:
			return x.Name + "." + n.Sel.Name
		case *ast.SelectorExpr:
			return x.Sel.Name + "." + n.Sel.Name
		}
	}
	return ""
}

func decoderBreaches(t *Tree) (breaches []Breach) {
	for _, f := range t.Files {
		runsInNode := slices.ContainsFunc(nodePackages, func(prefix string) bool { return strings.HasPrefix(f.Path, prefix) })
		if f.Test || !runsInNode {
			continue
		}
		for n := range ast.Preorder(f.AST) {
			name := usedName(n)
			if allowed, isBypass := decoderBypasses[name]; isBypass && !slices.Contains(allowed, f.Path) {
				breaches = append(breaches, Breach{f.Path,
					name + " reads a batch outside the node's memory limit; see node/live/internal/admission"})
			}
		}
	}
	return breaches
}

func TestStoredBatchesHaveOneDecoder(t *testing.T) { report(t, decoderBreaches(loaded(t))) }

func TestPathsAroundTheDecoderAreCaught(t *testing.T) {
	for expression, want := range map[string]string{
		"v.Messages(unpack)":       "View.Messages",
		"kafkacodec.Unpack":        "kafkacodec.Unpack",
		"control.Decoder.Unpack":   "Decoder.Unpack",
		"slicer.Messages(v, 1, 2)": "",
	} {
		wantBreach(t, decoderBreaches(snippet(t, "node/a.go", "package node; var _ = "+expression)), want)
	}
}
