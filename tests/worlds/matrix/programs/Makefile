# The build of the matrix: make NUMBERS="1 2 ..."
all: $(NUMBERS:%=data/%.out)

data/%.out: data/%.c
	@$(CC) $(CFLAGS) -MMD -I. -c -o $@ $<
	@echo $* built
