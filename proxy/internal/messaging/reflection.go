package messaging

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

const (
	reflectionMethod = "ServerReflectionInfo"
	// maxReflectionBytes bounds a reflection request, which its response repeats.
	maxReflectionBytes = 4 << 10
)

// registerReflection serves both versions of server reflection, which are the same on the wire. It
// needs no signature, since it describes only the public protocol.
func (s *Service) registerReflection(server *grpc.Server) error {
	files, err := s.describe()
	if err != nil {
		return fmt.Errorf("cannot set up gRPC server reflection, so the proxy does not start: %w", err)
	}
	answers := reflection.NewServerV1(reflection.ServerOptions{
		Services: server, DescriptorResolver: files, ExtensionResolver: new(protoregistry.Types),
	})
	admitted := s.handler(reflectionMethod, func(c *call) error {
		return status.Convert(answers.ServerReflectionInfo(reflectionStream{c.stream, s, c})).Err()
	})
	for _, name := range []string{
		reflectionv1.ServerReflection_ServiceDesc.ServiceName,
		grpc_reflection_v1alpha.ServerReflection_ServiceDesc.ServiceName,
	} {
		server.RegisterService(&grpc.ServiceDesc{ServiceName: name, Streams: []grpc.StreamDesc{
			{StreamName: reflectionMethod, Handler: admitted, ServerStreams: true, ClientStreams: true},
		}}, nil)
	}
	return nil
}

// describe returns the definitions of all services. The messages get Apache's package name.
func (s *Service) describe() (*protoregistry.Files, error) {
	file := protodesc.ToFileDescriptorProto(mqv2.File_mqv2_proto)
	own := "." + file.GetPackage() + "."
	file.Name = new("apache/rocketmq/v2/service.proto")
	file.Package = new(strings.TrimSuffix(messagePackage, "."))
	file.Options = nil
	for pending := slices.Clone(file.MessageType); len(pending) > 0; pending = pending[1:] {
		pending = append(pending, pending[0].NestedType...)
		for _, field := range pending[0].Field {
			if name, ok := strings.CutPrefix(field.GetTypeName(), own); ok {
				field.TypeName = new("." + messagePackage + name)
			}
		}
	}
	service := &descriptorpb.ServiceDescriptorProto{Name: new(strings.TrimPrefix(mqv2.ServiceName, messagePackage))}
	for _, m := range s.methods() {
		in := m.StreamName + "Request"
		out := m.StreamName + "Response"
		if m.ClientStreams {
			in = m.StreamName + "Command"
			out = m.StreamName + "Command"
		}
		// All methods are registered as streams. Real ones send their content in several responses.
		response := mqv2.File_mqv2_proto.Messages().ByName(protoreflect.Name(out))
		streams := m.ClientStreams || response.Oneofs().ByName("content") != nil
		service.Method = append(service.Method, &descriptorpb.MethodDescriptorProto{
			Name: &m.StreamName, InputType: new("." + messagePackage + in), OutputType: new("." + messagePackage + out),
			ClientStreaming: &m.ClientStreams, ServerStreaming: &streams,
		})
	}
	file.Service = append(file.Service, service)
	described, err := protodesc.NewFile(file, protoregistry.GlobalFiles)
	if err != nil {
		return nil, err
	}
	files := new(protoregistry.Files)
	return files, errors.Join(files.RegisterFile(described),
		files.RegisterFile(durationpb.File_google_protobuf_duration_proto),
		files.RegisterFile(timestamppb.File_google_protobuf_timestamp_proto),
		files.RegisterFile(grpc_health_v1.File_grpc_health_v1_health_proto),
		files.RegisterFile(reflectionv1.File_grpc_reflection_v1_reflection_proto),
		files.RegisterFile(grpc_reflection_v1alpha.File_grpc_reflection_v1alpha_reflection_proto))
}

// reflectionStream gives a reflection call the limits of the other calls.
type reflectionStream struct {
	grpc.ServerStream
	service *Service
	call    *call
}

func (r reflectionStream) Send(m *reflectionv1.ServerReflectionResponse) error { return r.SendMsg(m) }

func (r reflectionStream) Recv() (*reflectionv1.ServerReflectionRequest, error) {
	request := new(reflectionv1.ServerReflectionRequest)
	in := &incoming{request: request}
	if err := r.service.await(r.call, in); err != nil {
		return nil, err
	}
	if in.err != nil || proto.Size(request) > maxReflectionBytes {
		return nil, status.Errorf(codes.InvalidArgument,
			"the request is malformed or exceeds %d bytes", maxReflectionBytes)
	}
	return request, nil
}
