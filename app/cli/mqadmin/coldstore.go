package mqadmin

func coldStoreCommands() []command {
	broker := required("b", "brokerAddr", kindName, "the master of the group")
	return []command{{
		name: "giveUpColdObject", brief: "Makes readers skip an unreadable object in cold storage. Castor only.",
		example: "-b 127.0.0.1:10911 -k KEY",
		loss:    loses("Consumers skip all messages in the object %s.", "k"),
		run:     giveUpColdObject,
		options: []option{broker, required("k", "key", kindName, "the object's key, as status prints it")},
	}, {
		name:    "takeOverColdObjects",
		brief:   "Lets a restored broker group delete the objects of its original. Castor only.",
		example: "-b 127.0.0.1:10911",
		loss:    loses("%s will delete objects that the original broker group can then no longer read.", "b"),
		run:     takeOverColdObjects, options: []option{broker},
	}}
}

func giveUpColdObject(t *tool) error {
	err := t.client.GiveUpColdObject(t.ctx, t.opts.text("b"), t.opts.text("k"))
	return t.confirm(err, "gave up %s; readers skip its messages, and the object is not deleted\n",
		oneLine(t.opts.text("k")))
}

func takeOverColdObjects(t *tool) error {
	err := t.client.TakeOverColdObjects(t.ctx, t.opts.text("b"))
	return t.confirm(err, "the broker group of %s now deletes the inherited objects when they expire\n",
		t.opts.text("b"))
}
