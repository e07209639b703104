package clusterfile

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// Up to 0.3.0, init and join wrote the protections into the daemons' own files. Such a file is a long file.

// ShortHeader begins each short file.
const ShortHeader = `# This file has what is particular to this machine. It overrides the release's defaults and the cluster's file.
# "mezzo config show" prints the result, and "mezzo cluster apply" changes all machines at once.
follow_cluster = true

`

var (
	// commentOf03 matches comments that only 0.3.0 wrote. Its settings wouldn't tell, since operators have added them to older files.
	commentOf03     = regexp.MustCompile(`# (A task's downloads reach only|Keeps apart the tasks|A task can't get around its memory)`)
	dynamicUser     = regexp.MustCompile(`(?m)^\s*user\s*=\s*"dynamic"`)
	containerPlugin = regexp.MustCompile(`(?m)^\s*plugin\s+("isolator"\s+"(cgroups|disk|cluster)"|"volume"\s+"local")`)
)

// isLong reports whether an own file lacks follow_cluster. A file with a syntax error counts as long.
func isLong(own []byte) bool {
	body, problems := hclfile.Parse("", own)
	return problems.HasErrors() || body.Attributes[followAttribute] == nil
}

// HasLongFile reports whether the daemon's own file was written by an earlier release.
func (m *Member) HasLongFile() bool {
	own, err := os.ReadFile(m.OwnFile)
	return err == nil && isLong(own)
}

// TraitsOfLongFiles returns the traits that the long files in a folder were written for. Their RecordFile has none.
func TraitsOfLongFiles(folder string) (*Traits, error) {
	traits := &Traits{}
	for _, name := range []string{"agent.hcl", "master.hcl"} {
		text, err := os.ReadFile(filepath.Join(folder, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if !isLong(text) {
			return nil, errors.New(`it has no "traits", which a file with follow_cluster needs; put back a later copy`)
		}
		traits.Containers = traits.Containers || containerPlugin.Match(hclfile.Text(text))
		traits.DynamicUsers = traits.DynamicUsers || dynamicUser.Match(hclfile.Text(text))
	}
	return traits, nil
}

// wrote returns the defaults that init or join wrote into a long file.
func (s setup) wrote(d Daemon, long []byte) []byte {
	if d == Agent && len(s.OfferedPorts) == 0 && !commentOf03.Match(long) {
		return s.expand("wrote/agent-0.2.0", false)
	}
	return s.expand("wrote/"+string(d), false)
}

// WithoutUnedited returns the short form of a long file: it has follow_cluster, and lacks the lines that init wrote and nobody edited.
func (m *Member) WithoutUnedited(own []byte) ([]byte, error) {
	s, err := readSetup(filepath.Dir(m.OwnFile))
	if err != nil || !isLong(own) {
		return own, err
	}
	return s.shorten(m.Daemon, own), nil
}

// shorten returns the short form of a long file. It returns a file with a syntax error as it is, so that the loader reports the error.
func (s setup) shorten(d Daemon, long []byte) []byte {
	own, problems := hclwrite.ParseConfig(append(bytes.TrimSpace(hclfile.Text(long)), '\n'), "", hcl.InitialPos)
	wrote, others := hclwrite.ParseConfig(s.wrote(d, long), "", hcl.InitialPos)
	if problems.HasErrors() || others.HasErrors() {
		return long
	}
	subtract(own.Body(), wrote.Body())
	if agent := own.Body().FirstMatchingBlock("agent", nil); agent != nil && len(s.OfferedPorts) > 0 {
		s.keepResources(agent.Body())
	}
	return hclwrite.Format(append([]byte(ShortHeader), closeGaps(own.BuildTokens(nil)).Bytes()...))
}

// keepResources keeps what a long file's resources meant, now that they merge with the default ports.
func (s setup) keepResources(agent *hclwrite.Body) {
	edited := agent.GetAttribute("resources")
	if edited == nil {
		if s.Resources != "" { // --resources shared its line with the ports
			set(agent, "resources", cty.StringVal(s.Resources))
		}
		return
	}
	if text, err := strconv.Unquote(expression(edited)); err == nil && !strings.Contains(text, "ports") && !strings.Contains(text, "${") {
		s.OfferedPorts = []PortRange{{31000, 32000}} // what an agent offers if its resources have no ports
		set(agent, "resources", cty.StringVal(s.withPorts(text)))
	}
}

// subtract removes from own what is still as init wrote it. What was deleted from own is turned off, so that no default brings it back.
func subtract(own, wrote *hclwrite.Body) {
	for _, name := range slices.Sorted(maps.Keys(wrote.Attributes())) {
		switch now := own.GetAttribute(name); {
		case now == nil:
			set(own, name, cty.NullVal(cty.DynamicPseudoType))
		case expression(now) == expression(wrote.GetAttribute(name)):
			own.RemoveAttribute(name)
		}
	}
	for _, block := range wrote.Blocks() {
		now := own.FirstMatchingBlock(block.Type(), block.Labels())
		if now == nil {
			endLine(own)
			own.AppendNewline()
			now = own.AppendNewBlock(block.Type(), block.Labels())
			if block.Type() == "plugin" {
				set(now.Body(), "enabled", cty.False)
				continue
			}
		}
		subtract(now.Body(), block.Body())
		if len(now.Body().Attributes())+len(now.Body().Blocks()) == 0 {
			own.RemoveBlock(now)
		}
	}
}

func expression(a *hclwrite.Attribute) string {
	return string(bytes.TrimSpace(hclwrite.Format(a.Expr().BuildTokens(nil).Bytes())))
}

func set(body *hclwrite.Body, name string, value cty.Value) {
	endLine(body)
	body.SetAttributeValue(name, value)
}

// endLine prepares a body for another line. A block that is written on one line can't have more, so its content moves to a new line.
func endLine(body *hclwrite.Body) {
	tokens := body.BuildTokens(nil)
	if len(tokens) > 0 && bytes.HasSuffix(tokens[len(tokens)-1].Bytes, []byte("\n")) {
		return
	}
	if len(tokens) > 0 {
		tokens[0].Bytes = append([]byte("\n"), tokens[0].Bytes...)
	}
	body.AppendNewline()
}

// closeGaps removes repeated empty lines, and those at the start and end of a block or the file.
func closeGaps(tokens hclwrite.Tokens) (out hclwrite.Tokens) {
	for i, t := range tokens {
		if t.Type == hclsyntax.TokenNewline && len(out) > 0 && bytes.HasSuffix(out[len(out)-1].Bytes, []byte("\n")) {
			first := len(out) > 1 && out[len(out)-2].Type == hclsyntax.TokenOBrace
			last := i+1 == len(tokens) ||
				slices.Contains([]hclsyntax.TokenType{hclsyntax.TokenNewline, hclsyntax.TokenCBrace, hclsyntax.TokenEOF}, tokens[i+1].Type)
			if first || last {
				continue
			}
		}
		out = append(out, t)
	}
	return out
}
