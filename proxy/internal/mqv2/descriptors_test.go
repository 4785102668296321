package mqv2

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
)

// TestDescriptors compares every field and enum value with Maven's rocketmq-proto.
func TestDescriptors(t *testing.T) {
	path := os.Getenv("APACHE_DESCRIPTORS")
	if path == "" {
		t.Skip("tests/clients/interop/grpc provides APACHE_DESCRIPTORS")
	}
	var set descriptorpb.FileDescriptorSet
	raw, err := os.ReadFile(path)
	if err := errors.Join(err, proto.Unmarshal(raw, &set)); err != nil {
		t.Fatal(err)
	}
	ours, theirs := facts(protodesc.ToFileDescriptorProto(File_mqv2_proto)), facts(set.File...)
	for fact := range ours {
		if !theirs[fact] {
			t.Errorf("Apache lacks %s", fact)
		}
	}
	for fact := range theirs {
		if !ours[fact] {
			t.Errorf("mqv2.proto lacks %s", fact)
		}
	}
}

func facts(files ...*descriptorpb.FileDescriptorProto) map[string]bool {
	all := map[string]bool{}
	for _, file := range files {
		for _, m := range file.MessageType {
			for _, f := range m.Field {
				all[fmt.Sprintln(m.GetName(), f.GetName(), f.GetNumber(), f.GetLabel(), f.GetType(),
					filepath.Ext(f.GetTypeName()), f.GetProto3Optional(), f.OneofIndex != nil)] = true
			}
		}
		for _, e := range file.EnumType {
			for _, v := range e.Value {
				all[fmt.Sprintln(e.GetName(), v.GetName(), v.GetNumber())] = true
			}
		}
	}
	return all
}
