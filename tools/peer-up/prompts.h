/* Lets the ssh processes of several hosts ask for passwords and confirmations one at a time. */
#ifndef TOOLS_PEER_UP_PROMPTS_H
#define TOOLS_PEER_UP_PROMPTS_H

#include <stdbool.h>

/* Return shell commands that make ssh send its prompts to peer-up; "" if there is no terminal to ask on. */
const char *prompts_redirect (void);
/* Call these before and after waits_run (). */
void prompts_wait (void);
void prompts_step (void);
/* Return whether the user is being asked. */
bool prompts_are_open (void);
/* Cancel all prompts, and wait until the terminal is restored. */
void prompts_end (void);

/* Return whether ssh has started this process to show a prompt. */
bool prompts_is_helper (void);
/* Show the prompt when its turn has come, and print the answer. Return the exit code. */
int prompts_ask (const char *prompt);
/* Remove the variables of prompts_redirect (), which some launchers pass on to the remote side. */
void prompts_forget (void);

#endif
