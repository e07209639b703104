package jobfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func checkTemplates(contents ...string) error {
	var s job.Spec
	for _, content := range contents {
		s.Task.FileBlocks = append(s.Task.FileBlocks, job.File{Path: "a", Content: content, Template: true})
	}
	return CheckTemplates(&s, nil)
}

// Without the limit, the HCL parser would take seconds or minutes on each of these inputs.
func TestTextsWithManyPiecesAreRefused(t *testing.T) {
	t.Parallel()
	refused := func(what string, err error) {
		if err == nil || !strings.Contains(err.Error(), "pieces") {
			t.Errorf("%s: got %.200v", what, err)
		}
	}
	for _, piece := range []string{"$", "%", "$$", "$a", "$${", "%%{", "$%", "\n", "a\r\n", strings.Repeat("$ ", 50) + `${""}`} {
		text := strings.Repeat(piece, min(12_000, 60_000/len(piece)))
		refused(fmt.Sprintf("a template of %q", piece), checkTemplates(text))
		for _, format := range []string{`"%s"`, "<<END\n%s\nEND", "<<-END\n%s\nEND", `"a${"%s"}"`} {
			if format[0] == '<' || !strings.Contains(piece, "\n") {
				_, err := read(withCommand(fmt.Sprintf(format, text)))
				refused(fmt.Sprintf("%q in %q", piece, format), err)
			}
		}
	}
	most := strings.Repeat("$", maxPieces)
	refused("several templates", checkTemplates(most, most))
	_, err := read(withCommand(fmt.Sprintf("true ? %q : %[1]q", most)))
	refused("several texts", err)
}

func TestLongScriptsAreAccepted(t *testing.T) {
	t.Parallel()
	script := strings.Repeat("echo \"$HOME is 100% full\"\n", 1500)
	if _, err := read(withCommand("<<END\n" + script + "END")); err != nil {
		t.Error(err)
	}
	if err := checkTemplates(script); err != nil {
		t.Error(err)
	}
}
