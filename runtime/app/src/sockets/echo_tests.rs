//! An echo of any text and binary message on a real port, for the cases of Autobahn.
