// Package unitstest is a test suite for implementations of units.Manager. It also contains
// the program that the units run in these tests.
//
// The program is the test binary itself: TestMain calls Helper first.
//
//	func TestMain(m *testing.M) {
//		if code, ok := unitstest.Helper(os.Args); ok {
//			os.Exit(code)
//		}
//		…
//	}
package unitstest
