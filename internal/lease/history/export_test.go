package history

func (o Op) Lines() (call, done Line) { return o.lines() }

func (l Line) Encode() []byte { return l.encode() }
