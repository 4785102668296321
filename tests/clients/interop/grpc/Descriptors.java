import apache.rocketmq.v2.MQDomain;
import apache.rocketmq.v2.MQService;
import com.google.protobuf.DescriptorProtos.FileDescriptorSet;

/** Writes the descriptors of rocketmq-proto to standard output. */
public class Descriptors {
    public static void main(String[] args) throws Exception {
        FileDescriptorSet.newBuilder().addFile(MQDomain.getDescriptor().toProto())
            .addFile(MQService.getDescriptor().toProto()).build().writeTo(System.out);
        System.out.flush();
    }
}
