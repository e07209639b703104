package taskdns

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"ml.mezzo KEY2 10.0.0.1:5055 [fd00::1]:5055": true,

		"": false, "ml.mezzo KEY2": false, "mezzo KEY2 10.0.0.1:5055": false, "ml.mezzo KEY2 example.test:5055": false,
		"ml.mezzo KEY2" + strings.Repeat(" 10.0.0.1:5055", MaxServers+1): false,
	} {
		if ticket, ok := Parse(text); ok != want || ok && ticket.String() != text {
			t.Errorf("%q: got %v, %t", text, ticket, ok)
		}
	}
}
