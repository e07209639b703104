package allocatorconv

import (
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

func quotasToProto(quotas map[string]allocator.Quota) map[string]*allocatorv1.Quota {
	return convert.Map(quotas, quotaToProto)
}

// quotasFromProto returns a map even if no role has a quota.
func quotasFromProto(p map[string]*allocatorv1.Quota) (map[string]allocator.Quota, error) {
	if len(p) == 0 {
		return map[string]allocator.Quota{}, nil
	}
	return convert.TryMap(p, quotaFromProto)
}

// UpdatesFromProto decodes updates. It leaves out kinds that this version doesn't know.
func UpdatesFromProto(ps []*allocatorv1.Update) ([]allocator.Update, error) {
	out := make([]allocator.Update, 0, len(ps))
	for _, p := range ps {
		u, err := UpdateFromProto(p)
		if err != nil {
			return nil, err
		}
		if u != nil {
			out = append(out, u)
		}
	}
	return out, nil
}
