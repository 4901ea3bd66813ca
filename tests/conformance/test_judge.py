"""The judge accepts known failures, and nothing else."""
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

JUDGE = Path(__file__).with_name('judge')
KNOWN = 'cases: 3\n\n# A reason.\nslow\n'


class Judge(unittest.TestCase):
    def judge(self, output, status, known=KNOWN, options=()):
        """The judge's objections to a referee with this output and exit status."""
        with tempfile.NamedTemporaryFile('w') as file:
            file.write(known)
            file.flush()
            referee = ['sh', '-c', f'echo "$0"; exit {status}', output, *options]
            done = subprocess.run([sys.executable, JUDGE, file.name, *referee], capture_output=True, text=True, check=False)
        errors = [line for line in done.stdout.splitlines() if line.startswith('error: ')]
        self.assertEqual((done.returncode, done.stderr), (int(bool(errors)), ''))
        return '\n'.join(errors)

    def test_a_known_failure_may_fail_pass_or_be_left_out(self):
        self.assertEqual(self.judge('FAIL slow (3 s): a reason\n2 passed, 1 failed', 1), '')
        self.assertEqual(self.judge('ok   slow (3 s)\n3 passed, 0 failed', 0), '')
        self.assertEqual(self.judge('2 passed, 0 failed', 0, options=['--skip=slow']), '')

    def test_a_known_name_excuses_neither_a_missing_verdict_nor_a_broken_setup(self):
        self.assertIn('verdicts are missing', self.judge('2 passed, 0 failed', 0))
        self.assertIn('not the known failure', self.judge('FAIL slow (1 s): could not be set up: n1\n2 passed, 1 failed', 1))

    def test_a_new_pass_does_not_hide_a_regression(self):
        self.assertIn('unexpected failure: slow-start', self.judge('ok   slow\nFAIL slow-start\n2 passed, 1 failed', 1))

    def test_steps_of_pcs_are_told_apart_by_number(self):
        known = 'cases: 2\npcs 1\n'
        self.assertEqual(self.judge('pcs 1: pcs status\npcs: 1 passed, 1 failed\n1 passed, 1 failed', 1, known), '')
        self.assertIn('unexpected failure: pcs 10', self.judge('pcs 10: pcs status\n1 passed, 1 failed', 1, known))

    def test_missing_verdicts(self):
        self.assertIn('verdicts are missing', self.judge('FAIL slow\n1 passed, 1 failed', 1))
        self.assertIn('counted 1 failures, but named 0', self.judge('2 passed, 1 failed', 1))

    def test_a_crash(self):
        self.assertIn('0 lines of totals', self.judge('ok   first', 1))
        self.assertIn('exited with 2', self.judge('FAIL slow: error in the referee\n2 passed, 1 failed', 2))


if __name__ == '__main__':
    unittest.main()
