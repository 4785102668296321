// Drives rocketmq-client-nodejs; driver.py has the same arguments and commands.
const readline = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { ConsumeResult, Producer, PushConsumer, SimpleConsumer } = require('rocketmq-client-nodejs');

const UNKNOWN = 0, COMMIT = 1;
const [endpoints, seconds, user, password] = process.argv.slice(2);
const { APP_USER: accessKey = user, APP_PASSWORD: accessSecret = password } = process.env;
const sslEnabled = 'APP_USER' in process.env;
const sessionCredentials = accessKey && { accessKey, accessSecret };
const config = { endpoints, namespace: '', requestTimeout: 1000 * seconds, sessionCredentials, sslEnabled };
const checker = { check: async m => `${m.body}` === 'orphan' ? COMMIT : UNKNOWN };
const producer = new Producer({ ...config, topic: user, checker });

function report(group, m) {
  console.log(`@ ${group} ${m.body}`);
  return `${m.body}`;
}

async function poll(consumer, group) {
  for (;;) {
    try {
      for (const m of await consumer.receive(16, 10000)) {
        await (report(group, m) === 'poison' ? consumer.changeInvisibleDuration(m, 1000) : consumer.ack(m));
      }
    } catch (error) {
      console.error(`${error}`);
      await sleep(500);
    }
  }
}

async function run(verb, topic, word) {
  const options = { ...config, consumerGroup: word, subscriptions: new Map([[topic, 'tag']]) };
  const m = { topic, tag: 'tag', body: Buffer.from(word) };
  if (verb === 'push') {
    const consume = received => {
      if (report(word, received) === 'poison') throw new Error('poison');
      return ConsumeResult.SUCCESS;
    };
    await new PushConsumer({ ...options, messageListener: { consume } }).startup();
  } else if (verb === 'simple') {
    const consumer = new SimpleConsumer({ ...options, awaitDuration: 10000 });
    await consumer.startup();
    poll(consumer, word);
  } else if (verb === 'transaction') {
    const transaction = producer.beginTransaction();
    await producer.send(m, transaction);
    if (word !== 'orphan') await transaction[word]();
  } else {
    const delay = { delay: 5000 };
    const messageGroup = word.startsWith('other') ? 'other' : 'key';
    const extra = { fifo: { messageGroup }, priority: { priority: +word }, delay, recall: delay }[verb];
    const receipt = await producer.send({ ...m, ...extra });
    if (verb === 'recall') await producer.recallMessage(topic, receipt.recallHandle);
  }
}

producer.startup().then(async () => {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    console.log(await run(...line.split('\t')).then(() => '@ done ', e => `@ failed ${JSON.stringify(`${e}`)}`));
  }
});
