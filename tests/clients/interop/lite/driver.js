// Drives the lite topics of rocketmq-client-nodejs; see run.py.
const readline = require('node:readline');
const { ConsumeResult, LitePushConsumerBuilder, OffsetOption, Producer } = require('rocketmq-client-nodejs');

const { APP_USER: accessKey, APP_PASSWORD: accessSecret } = process.env;
const user = accessKey && { sessionCredentials: { accessKey, accessSecret }, sslEnabled: true };
const config = { endpoints: process.argv[2], namespace: '', requestTimeout: 1000 * process.argv[3], ...user };
const producer = new Producer(config);
const consumers = {};
const options = {
  policy: name => OffsetOption[`${name}_OFFSET`],
  offset: n => OffsetOption.ofOffset(+n),
  tail: n => OffsetOption.ofTailN(+n),
  time: ms => OffsetOption.ofTimestamp(+ms),
};

const verbs = {
  send: (topic, liteTopic, body) => producer.send({ topic, liteTopic, body: Buffer.from(body) }),
  async push(name, parent, group) {
    const consume = m => {
      console.log(`@ ${name} ${m.liteTopic}:${m.body}`);
      return `${m.body}` === 'poison' ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
    };
    consumers[name] = await new LitePushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(group)
      .bindTopic(parent).setMessageListener({ consume }).build();
  },
  subscribe: (name, lite, kind, value) => consumers[name].subscribeLite(lite, kind && options[kind](value)),
  unsubscribe: (name, lite) => consumers[name].unsubscribeLite(lite),
};

producer.startup().then(async () => {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [verb, ...words] = line.split('\t');
    console.log(await verbs[verb](...words).then(() => '@ done ', e => `@ failed ${JSON.stringify(`${e}`)}`));
  }
});
