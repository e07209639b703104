package endpoint

import "testing"

// TakeAllPieces makes responses create their long lists twice, until the test ends. The test can't be parallel.
func TakeAllPieces(t *testing.T) {
	t.Helper()
	lentPieces.Add(maxPieces)
	t.Cleanup(func() {
		if left := lentPieces.Add(-maxPieces); left != 0 {
			t.Errorf("%d pieces weren't given back", left)
		}
	})
}
