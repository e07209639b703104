package masterapi

import (
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	quotav1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/quota"
)

// Anybody with an account can send SET_QUOTA. Reading a large, invalid resource takes many times its size in memory.
func TestLargeGuaranteeIsNotRead(t *testing.T) {
	t.Parallel()
	item := strings.Repeat("\x7f", 1<<20)
	set := &mesos.Resource{Name: new("a"), Type: mesos.Value_SET.Enum(), Set: &mesos.Value_Set{Item: []string{item, item}}}
	_, err := setQuota(nil, &operator.Call{SetQuota: &operator.Call_SetQuota{ //nolint:staticcheck // older tools use it
		QuotaRequest: &quotav1.QuotaRequest{Role: new("eng"), Guarantee: []*mesos.Resource{set}},
	}})
	if err == nil || !strings.Contains(err.Error(), "'guarantee' is too large") {
		t.Errorf("got %v, want an error about the size", err)
	}
}
