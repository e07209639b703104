package hclfile

import "testing"

func TestTextAfterTheStartOfAHeredoc(t *testing.T) {
	t.Parallel()
	for _, start := range []string{"<<END ", "<<-END\t", "<<END \r", "<<END # why", "<<'END'", "<< END"} {
		_, problems := Parse("a.hcl", []byte("a = 1\nb = "+start+"\necho 'it is $5'\nEND\n"))
		if len(problems) != 1 || problems[0].Detail != HeredocHint || problems[0].Subject.Start.Line != 2 {
			t.Errorf("%q: got %v", start, problems)
		}
	}
}
