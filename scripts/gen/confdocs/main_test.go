package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const root = "../../.."

func TestDocumentIsUpToDate(t *testing.T) {
	want, err := generate(root)
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(filepath.Join(root, outName))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s is stale; go run ./scripts/gen/confdocs (-want +got):\n%s", outName, diff)
	}
}

func TestListsOfKeysAreUpToDate(t *testing.T) {
	for name, want := range map[string][]byte{
		ignoredName: generateIgnored(), chartName: generateChartKeys(), formsName: generateChartForms(),
	} {
		got, err := os.ReadFile(filepath.Join(root, name))
		if err != nil || string(got) != string(want) {
			t.Errorf("%s is stale (read error: %v); go run ./scripts/gen/confdocs", name, err)
		}
	}
}

func TestDocumentHoldsRowsAndMeanings(t *testing.T) {
	text, err := generate(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| `fileReservedTime` | `72` h | ≥ 0 | hot | group | Age at which a log segment expires. |",
		"| `brokerRole` | `ASYNC_MASTER` | ASYNC_MASTER, SYNC_MASTER, SLAVE | restart |",
		"| `kvConfigPath` | `~/namesrv/kvConfig.json` |  | deny | File of",
		"`enableBatchPush`,\n",
	} {
		if !strings.Contains(string(text)+string(generateIgnored()), want) {
			t.Errorf("missing: %s", want)
		}
	}
}

func TestFieldWithoutDocCommentIsAnError(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "conf"), 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := generate(dir); err == nil || !strings.Contains(err.Error(), "no doc comment") {
		t.Errorf("got %v, want an error about a missing doc comment", err)
	}
}
