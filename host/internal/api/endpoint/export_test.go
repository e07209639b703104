package endpoint

import "testing"

// TakeAllPieces exhausts the shared pool of response buffers until the test ends, so that responses have to encode their
// long lists twice. The test can't be parallel.
func TakeAllPieces(t *testing.T) {
	t.Helper()
	lentPieces.Add(maxPieces)
	t.Cleanup(func() {
		if left := lentPieces.Add(-maxPieces); left != 0 {
			t.Errorf("%d pieces weren't given back", left)
		}
	})
}
