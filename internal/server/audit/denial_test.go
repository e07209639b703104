package audit

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/server"
)

func TestNobodyPushesOutTheDenialsOfOthers(t *testing.T) {
	a := NewAuditor(slog.New(slog.DiscardHandler))
	deny := func(name string) {
		a.Record(t.Context(), Entry{Principal: server.Principal{Name: name}, Denied: "no", Told: true})
	}
	deny("quiet")
	for range 2 * maxDenials {
		deny("loud")
	}
	if all := a.Denials(); len(all) != maxDenialsEach+1 || all[maxDenialsEach].Principal != "quiet" {
		t.Errorf("remembered %v", all)
	}
	for i := range 2 * maxDenials {
		deny(fmt.Sprint(i))
	}
	if n := len(a.Denials()); n != maxDenials {
		t.Errorf("remembered %d", n)
	}
}
