package cli

import (
	"maps"
	"testing"
)

func TestShortIDsKeepSerialNumbersWhole(t *testing.T) {
	t.Parallel()
	want := map[string]string{
		"web.k3j2h4g5-12": "web.k3j2h4g5-12", "web.k3j2h4g5-23.proxy": "web.k3j2h4g5-23", "db.k3j2h4g5-34": "db.k3j2h4g5-",
	}
	if got := shortIDs([]string{"web.k3j2h4g5-12", "web.k3j2h4g5-23.proxy", "db.k3j2h4g5-34"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
