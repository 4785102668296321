package nearest

import "testing"

func TestHint(t *testing.T) {
	names := []string{"status", "consume", "console", "topicList", "topicRoute", "updateSubGroup", "-n", "-json"}
	for name, want := range map[string]string{
		"stauts": "status", "consum": "consume", "TOPICLIST": "topicList", "subgroup": "updateSubGroup",
		"-jsno": "-json", "-N": "-n", "topic": "", "-x": "", "": "", "nothing": "",
	} {
		if want != "" {
			want = ` (did you mean "` + want + `"?)`
		}
		if got := Hint(name, names); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
